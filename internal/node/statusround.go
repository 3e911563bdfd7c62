package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/api/kvjson"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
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
	ctx, cancel := context.WithTimeoutCause(ctx, statusTimeout, errSilent)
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
