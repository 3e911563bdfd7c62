package etcdapi

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// LeaseKeepAlive renews leases until the client closes the stream. It responds in the
// order of the requests, with a time to live of 0 if there is no such lease. Responses
// may overtake a slow renewal, such as one that waits for its lease's revocation to
// finish.
//
// A client keeps all of its leases alive on one stream, and each renewal takes a Raft
// round trip. Renewals therefore run concurrently: run serially under load, the last ones
// could be too late.
func (s *leaseServer) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	r := &renewals{
		api: s.api, stream: stream, results: make(chan renewal),
		own:   make(chan struct{}, ownRenewalsMax),
		young: make(chan struct{}, youngRenewalsMax), sending: make(chan struct{}, 1),
	}
	// This goroutine exits after the handler returns, which makes Recv fail.
	go r.receive(ctx)
	return r.answer()
}

const (
	// youngRenewalsMax limits a stream's concurrent renewals. One that runs longer than
	// youngFor no longer counts, so that renewals
	// blocked on a revocation don't hold up the rest.
	youngRenewalsMax = 256
	// ownRenewalsMax of a stream need no room in the ledger.
	ownRenewalsMax = 2
	youngForMax    = 50 * time.Millisecond
	// overtakeAfter is how long a response waits for the one before it.
	overtakeAfter = 500 * time.Millisecond
)

// renewals are the renewals of one stream. One goroutine receives requests, each
// renewal has its own, and the handler's goroutine sends the responses.
type renewals struct {
	api    *API
	stream pb.Lease_LeaseKeepAliveServer
	// results is closed after the last one, and err says why there are no more.
	results chan renewal
	err     error
	// young is a semaphore for the young renewals. count includes the old ones.
	young chan struct{}
	count atomic.Int64
	own   chan struct{}
	slow  slowRenewals
	// sending is held during Send. For backpressure, no renewal starts meanwhile.
	sending chan struct{}
}

// renewal is the result of a renewal.
type renewal struct {
	answer *pb.LeaseKeepAliveResponse
	err    error
}

// receive starts a renewal for each request, until the client closes the stream or ctx
// ends.
func (r *renewals) receive(ctx context.Context) {
	var running sync.WaitGroup
	defer close(r.results)
	defer running.Wait()
	last := make(chan struct{})
	close(last)
	for {
		request, err := r.stream.Recv()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				r.err = err
			}
			return
		}
		id := kv.LeaseID(request.ID)
		if r.count.Load() >= youngRenewalsMax && r.slow.join(id) { // else a new try may be faster
			continue
		}
		release := r.takeSlot(ctx)
		if release == nil {
			r.err = ctx.Err()
			return
		}
		before, done := last, make(chan struct{})
		last = done
		running.Go(func() {
			r.renewAfter(ctx, id, before)
			close(done)
			release()
		})
	}
}

// takeSlot waits until a renewal may begin. It returns nil if ctx ends first.
func (r *renewals) takeSlot(ctx context.Context) (release func()) {
	select {
	case r.young <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	r.sending <- struct{}{}
	<-r.sending
	unreserve := r.reserve(ctx)
	if unreserve == nil {
		return nil
	}
	r.count.Add(1)
	aging := time.AfterFunc(r.youngFor(), func() { <-r.young })
	return func() {
		r.count.Add(-1)
		if unreserve(); aging.Stop() {
			<-r.young
		}
	}
}

// reserve counts a renewal as one of the stream's own, or in the ledger. It returns nil if ctx ends
// first.
func (r *renewals) reserve(ctx context.Context) (release func()) {
	for {
		if len(r.own) < cap(r.own) { // only this goroutine adds
			r.own <- struct{}{}
			return func() { <-r.own }
		}
		if held := r.api.limiters.ledger.Open(ctx, admission.Renewals); held.Try(1) {
			return held.Release
		}
		select {
		case r.own <- struct{}{}:
			return func() { <-r.own }
		case <-time.After(overtakeAfter): // its own may wait for revocations
		case <-ctx.Done():
			return nil
		}
	}
}

// youngFor returns how long a renewal is young. At a distance, a burst must not wait for answers.
func (r *renewals) youngFor() time.Duration {
	if gap, ok := r.api.timers.PipelineGap(); ok {
		return min(gap, youngForMax)
	}
	return youngForMax
}

// renewAfter renews a lease, and passes on the result once before is closed. It then answers the
// requests that have joined it.
func (r *renewals) renewAfter(ctx context.Context, id kv.LeaseID, before <-chan struct{}) {
	end := r.slow.begin(id)
	answer, err := r.api.renew(ctx, id)
	joined := end()
	select {
	case <-before: // the common case needs no timer
	default:
		select {
		case <-before:
		case <-time.After(overtakeAfter):
		}
	}
	r.pass(ctx, renewal{answer, err})
	if joined > 0 && err == nil {
		answer, err = r.api.renew(ctx, id) // they may have come after the first took effect
	}
	for ; joined > 0 && ctx.Err() == nil; joined-- {
		r.pass(ctx, renewal{answer, err})
	}
}

func (r *renewals) pass(ctx context.Context, made renewal) {
	select {
	case r.results <- made:
	case <-ctx.Done():
	}
}

// answer sends the results. If a renewal fails, it ends the stream, so that the client
// goes to another node.
func (r *renewals) answer() error {
	for made := range r.results {
		if made.err != nil {
			return toEtcdError(made.err)
		}
		r.sending <- struct{}{}
		err := r.stream.Send(made.answer)
		<-r.sending
		if err != nil {
			return err
		}
	}
	return r.err
}

// renew renews a lease.
func (a *API) renew(ctx context.Context, id kv.LeaseID) (*pb.LeaseKeepAliveResponse, error) {
	lease, err := a.store.LeaseKeepAlive(ctx, id)
	if errors.Is(err, kv.ErrLeaseNotFound) {
		lease = kv.Lease{}
		lease.Revision, err = a.knownRevision(ctx)
	}
	if err != nil {
		return nil, err
	}
	return &pb.LeaseKeepAliveResponse{
		Header: a.header(ctx, lease.Revision), ID: int64(id), TTL: lease.TTL,
	}, nil
}

// slowRenewals coalesces requests with a renewal of the same lease that has been running
// for overtakeAfter. etcd's client resends unanswered renewals twice a second.
type slowRenewals struct {
	mu    sync.Mutex
	first map[kv.LeaseID]firstRenewal
}

// firstRenewal is the oldest running renewal of a lease.
type firstRenewal struct {
	began  time.Time
	joined int
}

// begin notes a renewal. end returns how many requests have joined it.
func (s *slowRenewals) begin(id kv.LeaseID) (end func() (joined int)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, running := s.first[id]; running {
		return func() int { return 0 }
	}
	if s.first == nil {
		s.first = map[kv.LeaseID]firstRenewal{}
	}
	s.first[id] = firstRenewal{began: time.Now()}
	return func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		defer delete(s.first, id)
		return s.first[id].joined
	}
}

// join adds a request to the slow renewal of its lease, and reports whether there is one.
func (s *slowRenewals) join(id kv.LeaseID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, running := s.first[id]
	if !running || time.Since(first.began) < overtakeAfter {
		return false
	}
	first.joined++
	s.first[id] = first
	return true
}
