package server

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/feature"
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

var _ auth.Host = followingNode{}

// hostCalls is the part of auth.Host that only the node has.
type hostCalls interface {
	Support() feature.Support
	Use(ctx context.Context, f feature.Feature) error
	HadAuth() bool
	NoteAuth(enabled bool) error
	DescribeTenant(ctx context.Context, id kv.ShardID) ([]kv.TenantShard, error)
	ShardMap() *placement.Map
	ChangeMap(ctx context.Context, c tenancy.Command) error
	Room(ctx context.Context) (tenancy.Room, error)
	Fence(ctx context.Context, shard kv.ShardID, f wire.Fence) error
}

// startFollowing puts a follow.Store before the node and each tenant, and runs them until
// s.stopFollowing is called.
func (s *Server) startFollowing(c *config.Resolved, registry *prometheus.Registry) backend {
	ctx, cancel := context.WithCancel(context.Background())
	store := follow.New(s.node, s.clusterConfig(c))
	copies := make(chan struct{}, copiesMax)
	tenants := &tenantStores{
		TenantAdmin: s.node, node: s.node, cluster: store, ctx: ctx,
		configure: func(t *node.Tenant) follow.Config { return s.tenantConfig(c, t, copies) },
	}
	registry.MustRegister(store, tenants)
	s.node.Answer(forwardedTopic, func(query []byte) []byte {
		return answerForwarded(query, store, tenants)
	})
	s.node.Answer(followingTopic, tenants.answerReports)
	s.node.OnStatus(store.CompleteStatus)
	var running sync.WaitGroup
	running.Go(tenants.run)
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

func (s *Server) clusterConfig(c *config.Resolved) follow.Config {
	cfg := s.followConfig(c, s.node, kv.DefaultTenant)
	cfg.Endpoints = c.Source.Endpoints
	cfg.Dial = func(to follow.Address) (follow.Source, error) {
		source := c.Source
		source.Endpoints, source.Temp = to.Endpoints, snapshotDir(&c.Node)
		return etcdclient.New(source)
	}
	return cfg
}

func (s *Server) tenantConfig(
	c *config.Resolved, t *node.Tenant, copies chan struct{},
) follow.Config {
	cfg := s.followConfig(c, t, t.Shard())
	cfg.Log, cfg.Copies = cfg.Log.With("tenant", t.Name()), copies
	cfg.Dial = func(to follow.Address) (follow.Source, error) {
		source, err := etcdclient.OptionsOf(to)
		if err != nil {
			return nil, err
		}
		source.Temp = snapshotDir(&c.Node)
		return etcdclient.New(source)
	}
	return cfg
}

// followConfig returns what is alike for the cluster and its tenants.
func (s *Server) followConfig(c *config.Resolved, t kv.Tenant, id kv.ShardID) follow.Config {
	return follow.Config{
		Limits: c.Node.Limits, RequestTimeout: c.Node.RequestTimeout,
		Runtime: sched.RealTime{}, Log: c.Node.Logger,
		Forwarded: func(ctx context.Context, after kv.Revision) []kv.Revision {
			return s.askForwarded(ctx, id, after)
		},
		Save: func(ctx context.Context) (string, error) {
			name := "before-start-over"
			if id.IsTenant() {
				name = fmt.Sprintf("%s-shard-%d", name, uint64(id))
			}
			path, err := saveSnapshot(ctx, t, cmp.Or(snapshotDir(&c.Node), os.TempDir()), name)
			return path + " on " + c.Node.Name, err
		},
	}
}

// The query of forwardedTopic is a revision and a tenant.
const forwardedTopic = "forwarded"

func answerForwarded(query []byte, store *follow.Store, tenants *tenantStores) []byte {
	after, n := binary.Varint(query)
	if id, _ := binary.Uvarint(query[max(n, 0):]); id != 0 {
		t, ok := tenants.byShard.Load(kv.ShardID(id))
		if !ok {
			return nil
		}
		store = t.(*tenantStore).Store
	}
	answer, _ := json.Marshal(store.Forwarded(kv.Revision(after))) // numbers can't fail
	return answer
}

// askForwarded implements follow.Config.Forwarded.
func (s *Server) askForwarded(
	ctx context.Context, tenant kv.ShardID, after kv.Revision,
) (all []kv.Revision) {
	query := binary.AppendUvarint(binary.AppendVarint(nil, int64(after)), uint64(tenant))
	for _, a := range s.node.AskAll(ctx, forwardedTopic, query) {
		var some []kv.Revision
		if a.Err == nil && json.Unmarshal(a.Data, &some) == nil {
			all = append(all, some...)
		}
	}
	return all
}

// saveSnapshot writes a tenant's keys to a file in dir, for miruvor restore or etcd.
func saveSnapshot(ctx context.Context, t kv.Tenant, dir, name string) (path string, _ error) {
	tables, err := auth.ReadTables(ctx, t)
	if err != nil {
		return "", err
	}
	part := filepath.Join(dir, name+".part")
	file, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	sum, err := etcdfile.Write(ctx, t, tables, file, etcdfile.Options{Temp: dir})
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(part))
	}
	path = filepath.Join(dir, fmt.Sprintf("%s-%d.db", name, int64(sum.Revision)))
	return path, os.Rename(part, path)
}
