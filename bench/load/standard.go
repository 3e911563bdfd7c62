package load

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// Standard is a Client of etcd's own client library. It costs many times what Lean does, and is
// there to check that Lean asks for the same.
type Standard struct {
	clients []*clientv3.Client
}

// NewStandard makes as many clients as connections; each knows all endpoints, and balances its
// calls over them.
func NewStandard(endpoints []string, connections int) (*Standard, error) {
	s := &Standard{}
	var config *tls.Config
	if strings.HasPrefix(endpoints[0], "https://") {
		config = &tls.Config{InsecureSkipVerify: true}
	}
	for range connections {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   endpoints,
			TLS:         config,
			DialTimeout: 5 * time.Second,
			Logger:      zap.NewNop(),
		})
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.clients = append(s.clients, client)
	}
	return s, nil
}

// Close ends all clients.
func (s *Standard) Close() error {
	var errs []error
	for _, client := range s.clients {
		errs = append(errs, client.Close())
	}
	return errors.Join(errs...)
}

// Fill puts all keys once.
func (s *Standard) Fill(shape *Shape) error {
	r, f := newRun(), newFilling(shape)
	for i := range shape.Clients {
		c := s.client(i, shape, r, f.next)
		r.clients.Go(c.ask)
	}
	return r.finish(f.left)
}

// Run asks as w says.
func (s *Standard) Run(w *Workload, shape *Shape, window Window) (*Result, error) {
	if w.Watchers > 0 {
		return s.runWatch(w, shape, window)
	}
	r, result := newRun(), &Result{}
	next := func(c *chance, request *Request) bool {
		w.next(c, request)
		return !r.stopping.Load()
	}
	clients := make([]*standardClient, w.Clients)
	for i := range clients {
		clients[i] = s.client(i, shape, r, next)
		r.clients.Go(clients[i].ask)
	}
	if err := r.measure(window, result); err != nil {
		return nil, err
	}
	for _, c := range clients {
		result.Latency.Merge(&c.latency)
	}
	result.Count = result.Latency.count
	return result, nil
}

func (s *Standard) client(i int, shape *Shape, r *run, next nextFunc) *standardClient {
	return &standardClient{
		client: s.clients[i%len(s.clients)],
		chance: newChance(shape),
		run:    r,
		next:   next,
	}
}

// standardClient calls in turn, on a goroutine of its own.
type standardClient struct {
	client  *clientv3.Client
	chance  *chance
	run     *run
	next    nextFunc
	latency Histogram
}

// ask calls until next says that there is no other call, or one fails.
func (c *standardClient) ask() {
	var request Request
	var answer Answer
	for c.next(c.chance, &request) {
		start := time.Now()
		err := c.call(&request, &answer)
		if err == nil {
			err = request.check(&answer)
		}
		if err != nil {
			c.run.fail(err)
			return
		}
		if c.run.recording.Load() {
			c.latency.Add(time.Since(start))
		}
	}
}

func (c *standardClient) call(r *Request, a *Answer) error {
	ctx, key, value := context.Background(), string(r.Key), string(r.Value)
	switch r.Kind {
	case Put:
		response, err := c.client.Put(ctx, key, value)
		if err != nil {
			return err
		}
		*a = Answer{Revision: response.Header.Revision}
	case Txn:
		response, err := c.client.Txn(ctx).
			If(clientv3.Compare(clientv3.CreateRevision(key), ">", 0)).
			Then(clientv3.OpPut(key, value)).Commit()
		if err != nil {
			return err
		}
		*a = Answer{Revision: response.Header.Revision, Succeeded: response.Succeeded}
	case Fill:
		var puts []clientv3.Op
		for _, p := range r.Pairs {
			puts = append(puts, clientv3.OpPut(string(p.Key), string(p.Value)))
		}
		response, err := c.client.Txn(ctx).Then(puts...).Commit()
		if err != nil {
			return err
		}
		*a = Answer{Revision: response.Header.Revision, Succeeded: response.Succeeded}
	default:
		return c.read(ctx, r, a)
	}
	return nil
}

func (c *standardClient) read(ctx context.Context, r *Request, a *Answer) error {
	var options []clientv3.OpOption
	if len(r.End) > 0 {
		options = append(options, clientv3.WithRange(string(r.End)))
	}
	if r.Limit > 0 {
		options = append(options, clientv3.WithLimit(int64(r.Limit)))
	}
	if r.Serializable {
		options = append(options, clientv3.WithSerializable())
	}
	response, err := c.client.Get(ctx, string(r.Key), options...)
	if err != nil {
		return err
	}
	*a = Answer{
		Revision: response.Header.Revision, Keys: len(response.Kvs), Count: int(response.Count),
	}
	if len(response.Kvs) > 0 {
		a.FirstKey = response.Kvs[0].Key
	}
	return nil
}
