package server

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
)

// tenantStores puts a follow.Store before each tenant of a node, and owns their goroutines.
type tenantStores struct {
	kv.TenantAdmin
	node *node.Node
	// configure returns the configuration of a Store, but for Go, Host and Cluster.
	configure func(follow.Node, kv.ShardID) follow.Config
	// byShard maps a kv.ShardID to its *tenantStore.
	byShard sync.Map

	// ctx ends when the server stops. mu orders the start of goroutines before the wait for them.
	ctx     context.Context
	mu      sync.Mutex
	stopped bool
	running sync.WaitGroup
}

type tenantStore struct {
	*follow.Store
	cancel context.CancelFunc
}

// Tenant implements kv.TenantAdmin. The result is a *follow.Store.
func (all *tenantStores) Tenant(ctx context.Context, id kv.ShardID) (kv.Tenant, error) {
	store, err := all.Follower(ctx, id)
	if err != nil {
		return nil, err
	}
	return store, nil
}

// Follower returns the Store of a tenant.
func (all *tenantStores) Follower(ctx context.Context, id kv.ShardID) (*follow.Store, error) {
	t, err := all.node.Tenant(ctx, id)
	if err != nil {
		return nil, err
	}
	return all.of(t.(follow.Node), id).Store, nil
}

func (all *tenantStores) of(t follow.Node, id kv.ShardID) *tenantStore {
	if known, ok := all.byShard.Load(id); ok {
		return known.(*tenantStore)
	}
	ctx, cancel := context.WithCancel(all.ctx)
	cfg := all.configure(t, id)
	if id == kv.DefaultTenant {
		cfg.Host = tenantsHost{all.node, all}
	} else {
		cfg.Cluster = all.of(all.node, kv.DefaultTenant).Store
	}
	cfg.Go = func(run func(context.Context)) {
		all.mu.Lock()
		defer all.mu.Unlock()
		if !all.stopped {
			all.running.Go(func() { run(ctx) })
		}
	}
	store := &tenantStore{follow.New(t, cfg), cancel}
	first, lost := all.byShard.LoadOrStore(id, store)
	if lost || all.node.ShardMap().HasRemoved(id) { // run may have missed the removal
		cancel()
	}
	return first.(*tenantStore)
}

// each yields the stores that exist, but for that of the default tenant, which is the cluster's.
func (all *tenantStores) each(yield func(kv.ShardID, *tenantStore) bool) {
	all.byShard.Range(func(id, s any) bool {
		return id == kv.DefaultTenant || yield(id.(kv.ShardID), s.(*tenantStore))
	})
}

// run tells the stores of new modes, and ends those of removed tenants, until the server stops.
func (all *tenantStores) run() {
	for all.ctx.Err() == nil {
		tenants, changed := all.node.Tenants()
		for id, t := range tenants {
			if _, epoch := t.Mode(); epoch > 0 {
				all.of(t, id).ModeChanged()
			}
		}
		for id, store := range all.each {
			if now, _ := all.node.Tenants(); now[id] == nil { // the store may be newer than tenants
				store.cancel()
				all.byShard.Delete(id)
			}
		}
		select {
		case <-changed:
		case <-all.ctx.Done():
		}
	}
	all.mu.Lock()
	all.stopped = true
	all.mu.Unlock()
	all.running.Wait()
}

const followingTopic = "following"

// answerReports answers followingTopic.
func (all *tenantStores) answerReports([]byte) []byte {
	reports := map[kv.ShardID]follow.Report{}
	for id, store := range all.each {
		if r := store.Report(); r.Epoch > 0 {
			reports[id] = r
		}
	}
	answer, _ := json.Marshal(reports) // it has no type that can fail
	return answer
}

// FollowStatuses asks all nodes about the tenants that follow, did so, or are fenced.
func (all *tenantStores) FollowStatuses(ctx context.Context) map[kv.ShardID]*kv.FollowStatus {
	statuses, epochs := map[kv.ShardID]*kv.FollowStatus{}, map[kv.ShardID]uint64{}
	for _, a := range all.node.AskAll(ctx, followingTopic, nil) {
		var reports map[kv.ShardID]follow.Report
		_ = json.Unmarshal(a.Data, &reports) // a node that is down has none
		for id, r := range reports {
			if r.Epoch > epochs[id] {
				statuses[id], epochs[id] = r.Status, r.Epoch
			} else if r.Epoch == epochs[id] {
				statuses[id] = verdict.MergeFollow(statuses[id], r.Status)
			}
		}
	}
	return statuses
}

var (
	tenantStateMetric = prometheus.NewDesc("miruvor_tenant_follow_state",
		"1 for the state of a tenant that follows, did so, or is fenced.",
		[]string{"tenant", "shard", "state"}, nil)
	tenantLagMetric = prometheus.NewDesc("miruvor_tenant_follow_lag_seconds",
		"How far a tenant is behind its source. It grows while the source is unreachable.",
		[]string{"tenant", "shard"}, nil)
	tenantGauges = follow.NewGauges("miruvor_tenant_follow_", "tenant", "shard")
)

// Describe implements prometheus.Collector.
func (all *tenantStores) Describe(to chan<- *prometheus.Desc) {
	to <- tenantStateMetric
	to <- tenantLagMetric
	tenantGauges.Describe(to)
}

// Collect implements prometheus.Collector. It leaves out tenants without a replica here that has a
// leader, unless they follow: the node may not have heard of their state for a long time.
func (all *tenantStores) Collect(to chan<- prometheus.Metric) {
	tenants, _ := all.node.Tenants()
	for id, store := range all.each {
		st, t := store.Report().Status, tenants[id]
		if mode, _ := store.Mode(); st == nil || t == nil || t.Leader() == 0 && !mode.Replays() {
			continue
		}
		shard := fmt.Sprint(uint64(id))
		to <- prometheus.MustNewConstMetric(tenantStateMetric, prometheus.GaugeValue, 1,
			t.Name(), shard, string(st.State))
		to <- prometheus.MustNewConstMetric(tenantLagMetric, prometheus.GaugeValue, st.LagSeconds,
			t.Name(), shard)
		tenantGauges.Collect(to, st, t.Name(), shard)
	}
}
