package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/objects"
	"github.com/miruvor/miruvor/internal/loadgen"
)

// subject is the system that is measured.
type subject struct {
	*cluster.Cluster
	options *options
	client  *clientv3.Client
	maker   *objects.Maker
	keys    int // objects that there are
	// filled is the revision after the first version of each.
	filled int64
	waits  waits
}

// waits are what the puts of a stage had to bear.
type waits struct {
	mu      sync.Mutex
	longest time.Duration
	failed  int
}

func (w *waits) note(took time.Duration, failed int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longest, w.failed = max(w.longest, took), w.failed+failed
}

// failedTries names the only figure that should be 0.
const failedTries = "tries that failed"

// take returns the figures, and begins anew.
func (w *waits) take() []figure {
	w.mu.Lock()
	defer w.mu.Unlock()
	figures := []figure{
		{"longest put", w.longest.Seconds(), "s"}, {failedTries, float64(w.failed), ""},
	}
	w.longest, w.failed = 0, 0
	return figures
}

// prefix of all keys.
const prefix = "/registry/pods/"

func newSubject(c *cluster.Cluster, o *options) (*subject, error) {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: c.Endpoints, DialTimeout: time.Minute, Logger: zap.NewNop(),
	})
	return &subject{Cluster: c, options: o, client: client, maker: objects.NewMaker()}, err
}

func (s *subject) close() error { return s.client.Close() }

// putMax is how long a put is tried again.
const putMax = 2 * time.Minute

// put writes a version of an object, and returns its size in bytes.
func (s *subject) put(ctx context.Context, number int) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, putMax)
	defer cancel()
	value, began := string(s.maker.Pod(number%objects.Deployments)), time.Now()
	for failed := 0; ; failed++ {
		_, err := s.client.Put(ctx, key(number), value)
		if err == nil || ctx.Err() != nil {
			s.waits.note(time.Since(began), failed)
			return len(value), err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// key spreads neighbours over the namespaces.
func key(number int) string {
	return fmt.Sprintf("%sns-%03d/app-%08x", prefix, number%100, number)
}

// putAll has the clients write objects until enough says so. next gets the number of the put.
func (s *subject) putAll(
	ctx context.Context, next func(i int) (number int), enough func(puts int, bytes int64) bool,
) (puts int, bytes int64, err error) {
	var done, written atomic.Int64
	plan := loadgen.Plan{
		Clients: s.options.clients,
		Until:   func() bool { return enough(int(done.Load()), written.Load()) },
	}
	err = plan.Run(ctx, func(ctx context.Context, call loadgen.Call) error {
		n, err := s.put(ctx, next(int(call.Number)))
		done.Add(1)
		written.Add(int64(n))
		return err
	})
	return int(done.Load()), written.Load(), err
}

// rewrite puts new versions of objects for a while, and returns how many a second.
func (s *subject) rewrite(ctx context.Context, length time.Duration) (float64, error) {
	began := time.Now()
	puts, _, err := s.putAll(ctx, s.scattered, func(int, int64) bool {
		return time.Since(began) >= length
	})
	return float64(puts) / time.Since(began).Seconds(), err
}

// scattered chooses an object that is there, each about as often.
func (s *subject) scattered(i int) int { return i * 7919 % s.keys }

// awaitReady waits until a node says that it has everything, and answers by itself.
func (s *subject) awaitReady(ctx context.Context, node int) error {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{s.Endpoints[node]}, Logger: zap.NewNop(),
	})
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		if s.isReady(ctx, client, node) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (s *subject) isReady(ctx context.Context, client *clientv3.Client, node int) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://"+s.Endpoints[node]+"/readyz", nil)
	if err != nil {
		return false
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
		return false
	}
	r, err := client.Get(ctx, key(s.keys-1), clientv3.WithSerializable())
	return err == nil && len(r.Kvs) == 1
}

// replace gives a node that has lost its data another copy. Miruvor's nodes ask for one; etcd
// needs to be told that the old member is gone.
func (s *subject) replace(ctx context.Context, node int) error {
	if s.System.Name() != "etcd" {
		return s.Restart(node)
	}
	list, err := s.client.MemberList(ctx)
	if err != nil {
		return err
	}
	peer := "http://" + s.Peer(node)
	for _, m := range list.Members {
		if slices.Contains(m.PeerURLs, peer) {
			_, err := s.client.MemberRemove(ctx, m.ID)
			if err == nil {
				_, err = s.client.MemberAdd(ctx, []string{peer})
			}
			if err != nil {
				return err
			}
			return s.Restart(node, "--initial-cluster-state=existing")
		}
	}
	return fmt.Errorf("no member has the address %s", peer)
}
