package node

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// grantedLeases keeps each lease in the ledger, for the caller who was granted it through this
// node. A lease may expire, or be revoked through another node, so the node lists them at times.
type grantedLeases struct {
	mu       sync.Mutex
	byTenant map[kv.ShardID]*leaseHolds
}

func newGrantedLeases() *grantedLeases {
	return &grantedLeases{byTenant: map[kv.ShardID]*leaseHolds{}}
}

// leaseHolds are those of one tenant.
type leaseHolds struct {
	// older were granted before the last list began, newer since.
	older, newer map[kv.LeaseID]*admission.Hold
	// age is the time since then. refused is true if a grant was refused meanwhile.
	age     time.Duration
	refused bool
}

// A tenant's leases are listed every leaseListInterval, after a refusal every refusedListInterval,
// and whenever they have grown by half, and by at least newLeasesMin.
const (
	leaseListInterval   = time.Minute
	refusedListInterval = 3 * time.Second
	newLeasesMin        = 1000
)

func (t *leaseHolds) isDue() bool {
	return t.age >= leaseListInterval || t.refused && t.age >= refusedListInterval ||
		len(t.newer) >= max(newLeasesMin, len(t.older)/2)
}

// set replaces the hold of a lease. It is nil for one that has ended.
func (g *grantedLeases) set(tenant kv.ShardID, id kv.LeaseID, h *admission.Hold) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.byTenant[tenant]
	if t == nil {
		t = &leaseHolds{
			older: map[kv.LeaseID]*admission.Hold{}, newer: map[kv.LeaseID]*admission.Hold{},
		}
		g.byTenant[tenant] = t
	}
	t.older[id].Release()
	t.newer[id].Release()
	delete(t.older, id)
	if delete(t.newer, id); h != nil {
		t.newer[id] = h
	}
}

func (g *grantedLeases) noteRefusal(tenant kv.ShardID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if t := g.byTenant[tenant]; t != nil {
		t.refused = true
	}
}

// due returns the tenants whose leases should be listed now, after some time has passed.
func (g *grantedLeases) due(passed time.Duration) (tenants []kv.ShardID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, t := range g.byTenant {
		if t.age += passed; len(t.older)+len(t.newer) == 0 {
			delete(g.byTenant, id)
		} else if t.isDue() {
			maps.Copy(t.older, t.newer)
			*t = leaseHolds{older: t.older, newer: map[kv.LeaseID]*admission.Hold{}}
			tenants = append(tenants, id)
		}
	}
	return tenants
}

// keep releases the older leases of a tenant that is due, except for those of a sorted list.
func (g *grantedLeases) keep(tenant kv.ShardID, alive []kv.LeaseID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.byTenant[tenant].older, func(id kv.LeaseID, h *admission.Hold) bool {
		_, found := slices.BinarySearch(alive, id)
		if !found {
			h.Release()
		}
		return !found
	})
}

// forgetEndedLeases runs until the node stops.
func (n *Node) forgetEndedLeases() {
	for sched.AwaitBeat(n.stopping, time.Second) {
		for _, tenant := range n.granted.due(time.Second) {
			of := n.store
			if tenant != kv.DefaultTenant {
				of = n.store.of(tenant)
			}
			if n.shards.Map().HasRemoved(tenant) {
				n.granted.keep(tenant, nil)
			} else if list, err := of.Leases(n.stopping); err == nil { // else the next list counts
				n.granted.keep(tenant, list.IDs)
			}
		}
	}
}
