package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// tenant is the cluster as the clients of one tenant see it. All tenants use the same keys and
// lease IDs, and each is checked alone.
type tenant struct {
	*cluster
	id   kv.ShardID
	load *Load
	keys *keys
	// watchers watch, and clients do all else.
	clients  []*client
	watchers []*watcher
	history  History
	// saved keeps the history that replicas sweep.
	saved savedHistories
	past  past
	// born are the nodes that have made its first state durable.
	born []kv.NodeID
	// leaving tells that its removal was requested, ended that its clients have stopped after it.
	leaving, ended bool
}

// newTenant adds the tenant of an empty history.
func (c *cluster) newTenant(load *Load, h History) *tenant {
	h.Leases = map[kv.LeaseID]*Tenure{}
	t := &tenant{
		cluster: c, id: h.Tenant, load: load, history: h,
		saved: savedHistories{byShard: map[kv.ShardID]*savedHistory{}},
	}
	c.tenants = append(c.tenants, t)
	return t
}

// tenant returns the tenant with an ID, nil if no map has had it.
func (c *cluster) tenant(id kv.ShardID) *tenant {
	if i := slices.IndexFunc(c.tenants, func(t *tenant) bool { return t.id == id }); i >= 0 {
		return c.tenants[i]
	}
	return nil
}

func (c *cluster) liveTenants() []*tenant {
	return slices.DeleteFunc(slices.Clone(c.tenants), (*tenant).isRemoved)
}

func (c *tenant) isRemoved() bool { return c.shards.HasRemoved(c.id) }

// isLoaded reports whether the clients still work.
func (c *tenant) isLoaded() bool { return !c.healed && !c.ended }

func (c *tenant) addClients() {
	for i := range c.load.Clients {
		c.clients = append(c.clients, newClient(c, i))
	}
	for i := range c.load.Watchers {
		c.watchers = append(c.watchers, newWatcher(c, i))
	}
}

// beginLoad starts the clients.
func (c *tenant) beginLoad() {
	for _, cl := range c.clients {
		cl.begin()
	}
	c.startCompactionClients()
	c.startLeaseClients()
	c.startAlarmClients()
	for _, w := range c.watchers {
		w.begin()
	}
}

// ownShards returns the tenant's shards, of which a removed one has none.
func (c *tenant) ownShards() []placement.Shard {
	return slices.DeleteFunc(slices.Clone(c.allShards()), func(s placement.Shard) bool {
		return s.ID.Tenant() != c.id
	})
}

// dataShards returns those of ownShards that have keys.
func (c *tenant) dataShards() []placement.Shard {
	if c.id.IsTenant() {
		return c.ownShards()
	}
	return c.shards.Shards
}

// engineOn returns a node's engine with the tenant's versions.
func (c *tenant) engineOn(n *node) engine.Reader { return mvcc.ReaderOf(c.id, n.engine) }

// failurePrefix begins the text of a failure in a tenant.
func failurePrefix(id kv.ShardID) string {
	if id.IsTenant() {
		return fmt.Sprintf("in tenant %v, ", id)
	}
	return ""
}

// failf ends the run.
func (c *tenant) failf(format string, args ...any) {
	c.cluster.failf("%s%w", failurePrefix(c.id), fmt.Errorf(format, args...))
}

// checkEach checks tenants until one fails.
func checkEach(tenants []*tenant, check func(*tenant) error) error {
	for _, t := range tenants {
		if err := check(t); err != nil {
			return fmt.Errorf("%s%w", failurePrefix(t.id), err)
		}
	}
	return nil
}

// checkEnded checks that all nodes have dropped a removed tenant's replica and log, no longer ask
// its shard, and refuse its clients. checkRemoved looks at their engines.
func (c *tenant) checkEnded() error {
	if !c.isRemoved() {
		return nil
	}
	c.runUntil("the end of the removed "+c.id.String(), 10*time.Second, func() bool {
		return c.now > c.network.strayed+Time(time.Second) &&
			!slices.ContainsFunc(c.order, c.remainsOn)
	})
	q := &questions{c: c}
	for range c.order {
		op := &Op{Range: &kv.RangeRequest{Serializable: true}}
		if q.ask(op); !errors.Is(op.Err, kv.ErrTenantNotFound) {
			return fmt.Errorf("which is removed: %v", op)
		}
	}
	return nil
}

func (c *tenant) remainsOn(id kv.NodeID) bool {
	n := c.nodes[id]
	return !n.serves() || n.threadOf(c.id).worker.Replica(c.id) != nil ||
		slices.Contains(n.log.Groups(), c.id)
}
