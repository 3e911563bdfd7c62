package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/internal/loadgen"
)

const (
	quietTenant = "quiet"
	quietLeases = 20
	// leaseSeconds is that of Kubernetes' leader elections.
	leaseSeconds = 15
	patience     = 20 * time.Second
)

// quiet is the well-behaved client. It keeps leases alive, and watches its own puts.
type quiet struct {
	*clientv3.Client
	latencies    loadgen.Histogram
	puts, failed atomic.Int64
	// seen is the version up to which it has had each event once.
	seen atomic.Int64
	// lostAt is when the client first gave up a lease, nil before.
	lostAt atomic.Pointer[time.Time]
}

// connect returns etcd's client, until ctx ends.
func (s *soak) connect(ctx context.Context, tenant string) (*clientv3.Client, error) {
	c, err := clientv3.New(clientv3.Config{
		Endpoints: s.cluster.Endpoints, Username: tenant, Password: tenant, DialTimeout: patience,
		Logger: zap.NewNop(),
	})
	if err == nil {
		context.AfterFunc(ctx, func() { _ = c.Close() })
	}
	return c, err
}

func (s *soak) startQuiet(ctx context.Context) (q *quiet, err error) {
	q = new(quiet)
	if q.Client, err = s.connect(ctx, quietTenant); err != nil {
		return nil, err
	}
	for range quietLeases {
		lease, err := q.Grant(ctx, leaseSeconds)
		if err == nil {
			err = s.keepAlive(ctx, q, lease.ID)
		}
		if err != nil {
			return nil, err
		}
	}
	events := q.Watch(ctx, "key", clientv3.WithRev(1))
	s.clients.Go(func() {
		for resp := range events {
			for _, e := range resp.Events {
				if !q.seen.CompareAndSwap(e.Kv.Version-1, e.Kv.Version) {
					return
				}
			}
		}
	})
	s.clients.Go(func() {
		for pause(ctx, 50*time.Millisecond) {
			began := time.Now()
			if _, err := q.Put(ctx, "key", value(100)); err != nil {
				q.failed.Add(1)
			}
			q.puts.Add(1)
			q.latencies.Add(time.Since(began))
		}
	})
	return q, nil
}

func (s *soak) keepAlive(ctx context.Context, q *quiet, id clientv3.LeaseID) error {
	renewals, err := q.KeepAlive(ctx, id)
	if err != nil {
		return err
	}
	s.clients.Go(func() {
		for range renewals {
		}
		q.lostAt.CompareAndSwap(nil, new(time.Now()))
	})
	return nil
}

// checkLeases is for use during the run, so that a failed one ends early.
func (q *quiet) checkLeases() error {
	if at := q.lostAt.Load(); at != nil {
		return fmt.Errorf("the quiet tenant has given up a lease at %s; if the logs have "+
			"node_starved then, run the test on an idle machine", at.UTC().Format(time.RFC3339))
	}
	return nil
}

// check allows a few failed puts, since a kill leaves the outcome of one unknown.
func (q *quiet) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	fmt.Printf("the quiet tenant: %d puts, %d failed, p50 %v, p99 %v\n", q.puts.Load(),
		q.failed.Load(), q.latencies.Quantile(0.5), q.latencies.Quantile(0.99))
	leases, err := q.Leases(ctx)
	if err != nil {
		return err
	}
	last, err := q.Get(ctx, "key")
	switch {
	case err != nil:
		return err
	case len(leases.Leases) != quietLeases:
		return fmt.Errorf("the quiet tenant has %d of %d leases", len(leases.Leases), quietLeases)
	case len(last.Kvs) == 0 || q.failed.Load()*20 > q.puts.Load():
		return fmt.Errorf("%d of the quiet tenant's puts have failed", q.failed.Load())
	}
	for q.seen.Load() < last.Kvs[0].Version {
		if !pause(ctx, 100*time.Millisecond) {
			return fmt.Errorf("the quiet tenant's events go wrong after %d", q.seen.Load())
		}
	}
	return nil
}
