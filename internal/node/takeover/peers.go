package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// question asks for a chunk of the snapshot of the takeover with a token, or for entries of
// etcd's log. With neither, it asks for an answer.
type question struct {
	Token  string        `json:"token,omitempty"`
	Offset int64         `json:"offset,omitempty"`
	Tail   *tailQuestion `json:"tail,omitempty"`
	// Caller has only Cluster and Self. It is nil outside an election.
	Caller *lifecycle.EtcdState `json:"caller,omitempty"`
}

const (
	// chunkBytes take less than the timeout of a question at 0.5 MB/s.
	chunkBytes = 1 << 20
	// chunkAttempts is how often a chunk may fail before the transfer begins anew.
	chunkAttempts = 5
)

var errFetch = errors.New("the data")

func (s *start) transportOptions() transport.Options {
	c := s.cfg
	return transport.Options{
		Self: wire.Node{Name: c.Name, Peer: c.AdvertisePeer, Client: c.AdvertiseClient},
		TLS:  c.Cluster.TLS, Plain: c.Cluster.Plain, Listen: c.Listen,
		Timing: transport.TimingFor(c.Timers), ReusePort: c.ReusePort, Source: c.Source,
	}
}

// listen answers questions on the peer port, until the result is closed. It sends no snapshot: only
// a running node does, which knows whose certificates to trust.
func (s *start) listen(own *ownData) (io.Closer, error) {
	opts := s.transportOptions()
	if s.cfg.Listener != nil {
		opts.Listener, s.cfg.Listener = portmux.Lend(s.cfg.Listener)
	}
	opts.Takeover = func(asked []byte) ([]byte, error) {
		var q question
		if err := json.Unmarshal(asked, &q); err != nil || q.Token != "" {
			return nil, errNoSnapshot
		}
		if q.Tail != nil {
			return own.answerTail(q.Tail)
		}
		if q.Caller != nil {
			own.queueCaller(q.Caller)
		}
		state := own.state()
		if state.Data.Unreadable != "" {
			state.Data.Unreadable = "see its log" // the error may quote a key
		}
		return json.Marshal(answer{
			EtcdAnswer: lifecycle.EtcdAnswer{State: state}, SecretHash: hashSecret(own.secret),
		})
	}
	return transport.Listen(opts)
}

func (s *start) ask(ctx context.Context, address string, q question) ([]byte, error) {
	asked, _ := json.Marshal(q) // no error for this type
	return transport.AskAboutTakeover(ctx, s.transportOptions(), address, asked)
}

// askAll asks addresses in parallel.
func (s *start) askAll(ctx context.Context, addresses []string, q question) map[string]answer {
	answers := map[string]answer{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, address := range addresses {
		asking.Go(func() {
			var a answer
			data, err := s.ask(ctx, address, q)
			if err == nil {
				err = json.Unmarshal(data, &a)
			}
			a.Err, a.RunsEtcd = err, errors.Is(err, transport.ErrEtcdPeer)
			a.FailsTLS = transport.FailsTLS(err)
			mu.Lock()
			defer mu.Unlock()
			answers[address] = a
		})
	}
	asking.Wait()
	return answers
}

// fetch copies the snapshot of which the node at an address has told. It returns errFetch if that
// node does not send it.
func (s *start) fetch(ctx context.Context, address string, told *answer, to io.Writer) error {
	for offset := int64(0); offset < told.Bytes; {
		chunk, err := s.askForChunk(ctx, address, question{Token: told.Token, Offset: offset})
		if err != nil {
			return err
		}
		if _, err := to.Write(chunk); err != nil {
			return err
		}
		offset += int64(len(chunk))
	}
	return nil
}

// askForChunk returns errFetch after chunkAttempts.
func (s *start) askForChunk(ctx context.Context, address string, q question) ([]byte, error) {
	for attempt := 1; ; attempt++ {
		chunk, err := s.ask(ctx, address, q)
		if err == nil {
			return chunk, nil
		}
		if attempt == chunkAttempts {
			return nil, fmt.Errorf("%w from %s: %v", errFetch, address, err)
		}
		pause(ctx, roundPause)
	}
}
