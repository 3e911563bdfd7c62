package server

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/server/config"
)

// followingNode is the backend of a real server.
type followingNode struct {
	*follow.Store
	localCalls
	kv.NodeAdmin
	*tenantStores
	meter.Cluster
	hostCalls
	auth.LocalLeases
}

var (
	_ auth.Host   = followingNode{}
	_ sched.Clock = followingNode{}
)

// hostCalls is the part of auth.Host that only the node has.
type hostCalls interface {
	Level() wire.Level
	HadAuth() bool
	NoteAuth(enabled bool) error
	NoteUsers(r kv.Record) error
	NotedUsers() kv.Record
	TrustUsersFor(d time.Duration)
	DescribeTenant(ctx context.Context, id kv.ShardID) ([]kv.TenantShard, error)
	ShardMap() *placement.Map
	ChangeMap(ctx context.Context, c tenancy.Command) error
	Room(ctx context.Context) (tenancy.Room, error)
	Fence(ctx context.Context, shard kv.ShardID, f wire.Fence) error
}

// startFollowing puts a follow.Store before each tenant, the default one too, and runs them until
// s.stopFollowing is called.
func (s *Server) startFollowing(c *config.Resolved, registry *prometheus.Registry) backend {
	ctx, cancel := context.WithCancel(context.Background())
	copies := make(chan struct{}, copiesMax)
	tenants := &tenantStores{
		TenantAdmin: s.node, node: s.node, ctx: ctx,
		configure: func(t follow.Node, id kv.ShardID) follow.Config {
			return s.followConfig(c, t, id, copies)
		},
	}
	store := tenants.of(s.node, kv.DefaultTenant).Store
	s.node.Answer(marksTopic, tenantsHost{s.node, tenants}.answerMarks)
	registry.MustRegister(store, tenants)
	forwardedTopic.serve(tenants)
	renewedTopic.serve(tenants)
	s.node.Answer(followingTopic, tenants.answerReports)
	s.node.Answer(factsTopic, tenants.answerFacts)
	s.node.OnStatus(store.CompleteStatus)
	var running sync.WaitGroup
	running.Go(tenants.run)
	running.Go(tenants.exchangeFacts)
	running.Go(func() { s.kept.run(ctx) })
	running.Go(func() {
		if err := store.Run(ctx); err != nil {
			select {
			case s.portFailed <- err:
			default:
			}
		}
	})
	s.stopFollowing = func() {
		cancel()
		running.Wait()
	}
	return followingNode{store, s.node, s.node, tenants, s.node, s.node, s.node}
}

// copiesMax is how many tenants copy their sources on one node at a time.
const copiesMax = 2

// followConfig returns the configuration of a tenant's Store. The default tenant has its source in
// the node's settings, and the others in their records.
func (s *Server) followConfig(
	c *config.Resolved, t kv.Tenant, id kv.ShardID, copies chan struct{},
) follow.Config {
	cfg := follow.Config{
		Limits: c.Node.Limits, RequestTimeout: c.Node.RequestTimeout, NodeName: c.Node.Name,
		Runtime: sched.RealTime{}, Log: c.Node.Logger, Endpoints: c.Source.Endpoints,
		ReadOnly: c.ReadOnly,
	}
	optionsOf := func(to follow.Address) (etcdclient.Options, error) {
		source := c.Source
		source.Endpoints, source.Standby = to.Endpoints, true
		return source, nil
	}
	if named, ok := t.(*node.Tenant); ok {
		cfg.Log, cfg.Copies, cfg.Endpoints = cfg.Log.With("tenant", named.Name()), copies, nil
		optionsOf = etcdclient.OptionsOf
	}
	cfg.Dial = func(to follow.Address) (follow.Source, error) {
		if c.ReadOnly {
			return nil, kv.Invalid("this node was restored with --read-only, and calls no cluster")
		}
		source, err := optionsOf(to)
		if err != nil {
			return nil, err
		}
		source.Temp, source.Guard = snapshotDir(&c.Node), to.Guard
		source.Dial = c.Node.TestDialer()
		return etcdclient.New(source)
	}
	if id == kv.DefaultTenant {
		cfg.Layout, cfg.IsJustRestored = s.layout, s.node.IsJustRestored
		cfg.Time = func() (time.Time, bool) {
			now, trust := s.node.Time()
			return now, trust.MayRecord()
		}
	}
	cfg.Renewed = func(ctx context.Context) []kv.LeaseID {
		return renewedTopic.ask(ctx, s.node, id, 0)
	}
	cfg.Forwarded = func(ctx context.Context, after kv.Revision) []kv.Revision {
		return forwardedTopic.ask(ctx, s.node, id, after)
	}
	cfg.Save = func(ctx context.Context, keep follow.Keep) (string, error) {
		return s.kept.save(ctx, t, keptKind{id, s.ownerOf(id), keep}, etcdfile.Options{})
	}
	cfg.Kept = func() []string { return s.kept.of(id) }
	return cfg
}
