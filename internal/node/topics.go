package node

import (
	"context"
	"errors"
	"sync"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

var errNoTopic = errors.New("it is starting, or its release lacks what was asked")

// Answer implements meter.Cluster.
func (s *statusRounds) Answer(topic string, f func(query []byte) []byte) {
	s.topics.Store(topic, f)
}

// AskAll implements meter.Cluster.
func (s *statusRounds) AskAll(ctx context.Context, topic string, query []byte) []meter.Answer {
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.Timers.Beyond(statusTimeout), errSilent)
	defer cancel()
	answers := []meter.Answer{{Node: s.self.ID, Name: s.NodeName(s.self.ID)}}
	for _, node := range s.nodes() {
		if node.ID != s.self.ID {
			name := kv.NodeName(node.ID, node.Name)
			answers = append(answers, meter.Answer{Node: node.ID, Name: name})
		}
	}
	req := &wire.StatusRequest{Topic: topic, Query: query}
	var asking sync.WaitGroup
	for i := range answers {
		a := &answers[i]
		asking.Go(func() { a.Data, a.Err = s.askTopic(ctx, a.Node, req) })
	}
	asking.Wait()
	return answers
}

func (s *statusRounds) askTopic(
	ctx context.Context, node kv.NodeID, req *wire.StatusRequest,
) (data []byte, err error) {
	resp := new(wire.Response)
	if node == s.self.ID {
		resp.Status = s.answerTopic(req)
	} else if resp, err = s.statuses.exchange(ctx, s.transport, node, req); err != nil {
		return nil, err
	}
	if resp.Status == nil || resp.Status.Topic != req.Topic {
		return nil, errNoTopic
	}
	return resp.Status.Data, nil
}

func (s *statusRounds) answerTopic(req *wire.StatusRequest) *wire.StatusResponse {
	f, ok := s.topics.Load(req.Topic)
	if !ok {
		return &wire.StatusResponse{}
	}
	return &wire.StatusResponse{Topic: req.Topic, Data: f.(func([]byte) []byte)(req.Query)}
}

// answerTopics answers other nodes. Unlike answer it needs no worker, so it goes on while the
// disk hangs.
func (s *statusRounds) answerTopics() {
	for {
		select {
		case q := <-s.statuses.askedTopics:
			response := wire.Response{ID: q.id}
			response.Status = s.answerTopic(q.req)
			s.transport.Send(q.from, wire.Message{Response: &response})
		case <-s.stopping.Done():
			return
		}
	}
}
