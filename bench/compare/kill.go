package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/report"
	"github.com/miruvor/miruvor/internal/api/httpclient"
)

// leaderMax is how long all nodes may take to serve and to agree on a leader.
const leaderMax = time.Minute

// checkKills refuses what --kill-leader can't measure.
func (o *options) checkKills() error {
	if !o.killsLeader {
		return nil
	}
	sharded := o.shards+o.idleShards > 1 || o.split
	if o.nodes < 3 || sharded || !slices.Equal(o.rows, []string{"put"}) {
		return errors.New("--kill-leader needs three nodes or more, one shard, and the row put")
	}
	if o.tenants || len(o.sizes) > 0 || len(o.curve) > 0 || o.profiles != "" {
		return errors.New("--kill-leader excludes --tenants, --sizes, --curve and --profiles")
	}
	return nil
}

// kill measures the pause of puts when the leader dies, and starts that node again.
func (b *bench) kill(ctx context.Context, s *server) (report.Sample, error) {
	leader, err := b.awaitLeader(ctx, s)
	if err != nil {
		return report.Sample{}, err
	}
	// The last client may still wait before it dials the node that was killed last.
	client, err := b.options.connect(s.Endpoints, b.shape, nil)
	if err != nil {
		return report.Sample{}, err
	}
	kill := func() error { return s.Kill(leader) }
	pause, err := client.Pause(ctx, b.options.measured.length, kill)
	if err := errors.Join(err, client.Close()); err != nil {
		return report.Sample{}, err
	}
	if err := s.Restart(leader); err != nil {
		return report.Sample{}, err
	}
	return report.Sample{PauseUs: micros(pause)}, s.AwaitIdle(ctx, b.options.measured.settle)
}

// awaitLeader returns the index of the node that leads the keys, once all nodes have caught up and
// name it.
func (b *bench) awaitLeader(ctx context.Context, s *server) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderMax)
	defer cancel()
	for {
		var errs []error
		var selves, leaders []uint64
		for _, url := range b.options.urls(s.Endpoints) {
			v, err := b.viewOf(ctx, s.System, url)
			selves, leaders = append(selves, v.self), append(leaders, v.leader)
			errs = append(errs, err)
		}
		at, err := slices.Index(selves, leaders[0]), errors.Join(errs...)
		if err == nil && at >= 0 && slices.Min(leaders) == slices.Max(leaders) {
			return at, nil
		}
		if ctx.Err() != nil {
			return 0, fmt.Errorf("no leader: %w", errors.Join(ctx.Err(), err))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// view is a node's own ID, and that of the node that it takes for the leader of the keys.
type view struct{ self, leader uint64 }

// viewOf asks a node, after a linearizable read has shown that it is not behind.
func (b *bench) viewOf(ctx context.Context, system cluster.System, url string) (view, error) {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{url}, TLS: b.shape.TLS, Logger: zap.NewNop(),
	})
	if err != nil {
		return view{}, err
	}
	defer client.Close()
	if _, err := client.Get(ctx, string(b.shape.Keys[0])); err != nil {
		return view{}, err
	}
	if _, isEtcd := system.(cluster.Etcd); !isEtcd {
		return b.viewOfMiruvor(ctx, url)
	}
	status, err := client.Status(ctx, url)
	if err != nil {
		return view{}, err
	}
	return view{status.Header.MemberId, status.Leader}, nil
}

// viewOfMiruvor uses /v1. etcd's Status would name the leader of the system shard, which puts
// don't need.
func (b *bench) viewOfMiruvor(ctx context.Context, url string) (view, error) {
	client, err := httpclient.New(httpclient.Options{Endpoints: []string{url}, TLS: b.shape.TLS})
	if err != nil {
		return view{}, err
	}
	defer client.Close()
	status, err := client.Status(ctx)
	if err != nil {
		return view{}, err
	}
	if len(status.Shards) != 2 {
		return view{}, fmt.Errorf("%d shards with the system shard, not 2", len(status.Shards))
	}
	return view{uint64(status.Node), uint64(status.Shards[1].Leader)}, nil
}
