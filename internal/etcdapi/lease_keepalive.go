package etcdapi

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// LeaseKeepAlive renews leases until the client closes the stream. It responds in the
// order of the requests, with a time to live of 0 if there is no such lease. The order is
// given up behind a slow renewal: one of a lease that is ending waits until that is gone.
//
// A client keeps all of its leases alive on one stream, and each renewal takes a round
// of the log. So they run in parallel: one after the other, the last ones could be too
// late under load.
func (s *leaseServer) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	r := &renewals{api: s.api, stream: stream, results: make(chan renewal)}
	// It ends after this function has returned, since Recv fails then.
	go r.receive(ctx)
	return r.answer()
}

const (
	// renewalsMax bounds the renewals in progress on a stream.
	renewalsMax = 256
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
	slots := make(chan struct{}, renewalsMax)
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
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			r.err = ctx.Err()
			return
		}
		before, done := last, make(chan struct{})
		last = done
		running.Go(func() {
			r.renewAfter(ctx, kv.LeaseID(request.ID), before)
			close(done)
			<-slots
		})
	}
}

// renewAfter renews a lease, and passes on the result once before is closed.
func (r *renewals) renewAfter(ctx context.Context, id kv.LeaseID, before <-chan struct{}) {
	answer, err := r.api.renew(ctx, id)
	select {
	case <-before: // as usual, and without a timer
	default:
		select {
		case <-before:
		case <-time.After(overtakeAfter):
		}
	}
	select {
	case r.results <- renewal{answer, err}:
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
		if err := r.stream.Send(made.answer); err != nil {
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
		lease.Revision, err = a.currentRevision(ctx, anyKey)
	}
	if err != nil {
		return nil, err
	}
	return &pb.LeaseKeepAliveResponse{
		Header: a.header(lease.Revision), ID: int64(id), TTL: lease.TTL,
	}, nil
}
