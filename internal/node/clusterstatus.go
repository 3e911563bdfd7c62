package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// statusRound asks all nodes for their status. Callers that come meanwhile share its
// answers: a node answers one request at a time, and must not look hung because many
// ask.
type statusRound struct {
	done    chan struct{}
	answers []kv.StatusAnswer
	err     error
}

// statusRounds ask all nodes for their status, and answer other nodes that ask.
type statusRounds struct {
	*resources
	statuses *statuses
	// own returns the status of this node.
	own        func(context.Context) (kv.Status, error)
	membership *membership
	// topics has the functions that were passed to Answer.
	topics sync.Map

	mu sync.Mutex
	// current is the current round, nil if there is none.
	current *statusRound
}

// Statuses implements kv.Maintainer.
func (s *statusRounds) Statuses(ctx context.Context) ([]kv.StatusAnswer, error) {
	s.mu.Lock()
	r := s.current
	if r == nil {
		r = &statusRound{done: make(chan struct{})}
		s.current = r
		go s.ask(r)
	}
	s.mu.Unlock()
	select {
	case <-r.done:
		return slices.Clone(r.answers), r.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", kv.ErrTimeout, ctx.Err())
	}
}

// ask runs a round.
func (s *statusRounds) ask(r *statusRound) {
	r.answers, r.err = s.askAll(s.stopping)
	s.mu.Lock()
	s.current = nil
	s.mu.Unlock()
	close(r.done)
}

// askAll asks all nodes for their status, this one first, the others at the same time.
func (s *statusRounds) askAll(ctx context.Context) ([]kv.StatusAnswer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.Timers.Beyond(statusTimeout), errSilent)
	defer cancel()
	own := s.self.ID
	answers := []kv.StatusAnswer{{Node: own}}
	for _, node := range s.nodes() {
		if node.ID != own {
			answers = append(answers, kv.StatusAnswer{Node: node.ID})
		}
	}
	var asking sync.WaitGroup
	for i := range answers[1:] {
		a := &answers[i+1]
		asking.Go(func() { a.Status, a.Err = s.statuses.ask(ctx, s.transport, a.Node) })
	}
	answers[0].Status, answers[0].Err = s.own(context.WithoutCancel(ctx))
	asking.Wait()
	s.addEmptyFounders(answers)
	return answers, answers[0].Err
}

// addEmptyFounders answers for the founders that wait as this node does. They run, but are no peers
// before the founding.
func (s *statusRounds) addEmptyFounders(answers []kv.StatusAnswer) {
	own := &answers[0].Status
	for _, node := range s.membership.state().Empty {
		i := slices.IndexFunc(answers, func(a kv.StatusAnswer) bool { return a.Node == node.ID })
		answers[i] = kv.StatusAnswer{Node: node.ID, Status: kv.Status{
			Cluster: own.Cluster, Node: node.ID, Name: node.Name, Version: own.Version,
			Joining: true, Waiting: "the founding of the cluster",
		}}
	}
}

// answer answers other nodes, one after the other. It waits for the workers, which the
// goroutines of the transport must not.
func (s *statusRounds) answer() {
	for {
		select {
		case q := <-s.statuses.asked:
			status, err := s.own(s.stopping)
			if err != nil {
				continue // the node stops
			}
			data, err := json.Marshal(kvjson.NewStatus(status))
			if err != nil {
				panic(err) // a struct of numbers and strings always has a JSON form
			}
			response := wire.Response{ID: q.id}
			response.Status = &wire.StatusResponse{Data: data}
			s.transport.Send(q.from, wire.Message{Response: &response})
		case <-s.stopping.Done():
			return
		}
	}
}

const (
	// statusOwner marks the ids of requests for a status in their top 8 bits, where
	// others have the number of a worker, or watch.Owner.
	statusOwner = 254
	// statusTimeout is the timeout for the other nodes' answers, so that one that hangs
	// does not delay the rest.
	statusTimeout = time.Second
	// statusQueueMax bounds the requests of other nodes that wait for an answer.
	statusQueueMax = 64
)

var (
	errSilent       = kv.Because(kv.ErrTimeout, "it has not answered within %v", statusTimeout)
	errNotConnected = errors.New("there is no connection")
	errNoStatus     = errors.New("its answer has no status")
)

// statuses are requests for the status of whole nodes, which no shard answers.
type statuses struct {
	// asked has the requests of other nodes for the status, askedTopics those for other topics.
	asked, askedTopics chan statusQuestion

	mu sync.Mutex
	// last is the ID of this node's last request; waiting has the callers by request.
	last    uint64
	waiting map[uint64]chan<- *wire.Response
}

type statusQuestion struct {
	from kv.NodeID
	id   uint64
	req  *wire.StatusRequest
}

func newStatuses(began wire.Instant) *statuses {
	return &statuses{
		asked:       make(chan statusQuestion, statusQueueMax),
		askedTopics: make(chan statusQuestion, statusQueueMax),
		waiting:     map[uint64]chan<- *wire.Response{},
		last:        uint64(began) & (1<<56 - 1), // an answer to an earlier process fits nothing
	}
}

// ownsStatus reports whether a request or response with this id is about a status.
func ownsStatus(id uint64) bool { return id>>56 == statusOwner }

// begin returns the ID of a new request, and the channel for its answer.
func (s *statuses) begin() (id uint64, answer <-chan *wire.Response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = (s.last + 1) & (1<<56 - 1)
	id = statusOwner<<56 | s.last
	c := make(chan *wire.Response, 1)
	s.waiting[id] = c
	return id, c
}

// end forgets a request, and passes its answer to the caller: nil if the request was lost.
func (s *statuses) end(id uint64, answer *wire.Response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, ok := s.waiting[id]; ok {
		c <- answer
	}
	delete(s.waiting, id)
}

// ask asks another node.
func (s *statuses) ask(
	ctx context.Context, t *transport.Transport, node kv.NodeID,
) (kv.Status, error) {
	resp, err := s.exchange(ctx, t, node, &wire.StatusRequest{})
	if err != nil {
		return kv.Status{}, err
	}
	return readStatus(resp)
}

// exchange sends a request to another node, and waits for the response.
func (s *statuses) exchange(
	ctx context.Context, t *transport.Transport, node kv.NodeID, req *wire.StatusRequest,
) (*wire.Response, error) {
	id, answer := s.begin()
	defer s.end(id, nil)
	request := &wire.Request{ID: id, Maintenance: wire.Maintenance{Status: req}}
	if !t.Connected(node) || t.Send(node, wire.Message{Request: request}) > 0 {
		return nil, errNotConnected
	}
	select {
	case resp := <-answer:
		if resp == nil {
			return nil, errNotConnected
		}
		return resp, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func readStatus(r *wire.Response) (kv.Status, error) {
	if r.Status == nil {
		return kv.Status{}, errNoStatus
	}
	var s kvjson.Status
	if err := json.Unmarshal(r.Status.Data, &s); err != nil {
		return kv.Status{}, fmt.Errorf("its status can't be read: %w", err)
	}
	return s.Decode()
}

// take takes a message that is about a status, and reports whether it was.
func (s *statuses) take(from kv.NodeID, m *wire.Message) bool {
	switch {
	case m.Request != nil && m.Request.Status != nil:
		queue := s.asked
		if m.Request.Status.Topic != "" {
			queue = s.askedTopics
		}
		select {
		case queue <- statusQuestion{from, m.Request.ID, m.Request.Status}:
		default: // it counts as no answer
		}
		return true
	case m.Response != nil && ownsStatus(m.Response.ID):
		s.end(m.Response.ID, m.Response)
		return true
	}
	return false
}
