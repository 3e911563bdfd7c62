package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

// Tenant is what the map's entry of a tenant has beside that of any shard.
type Tenant struct {
	Name       string
	QuotaBytes int64
	// Lost means that a recovery found no replica. The empty shard serves no client.
	Lost bool `json:",omitempty"`
	// Founders are the first replicas. A node creates the one that names its directory. The first
	// leads the first term.
	Founders []Replica `json:",omitempty"`
}

// TenantsMax bounds the tenants of a cluster, for the reason of ShardsMax.
const TenantsMax = 3000

// Of returns the map by which the requests of a tenant are routed. Unless that is the default
// tenant, it has only the version and one shard, with all keys and without nodes.
func (m *Map) Of(tenant kv.ShardID) *Map {
	if tenant == kv.DefaultTenant {
		return m
	}
	return &Map{System: Shard{Epoch: m.Version()}, Shards: []Shard{{ID: tenant}}}
}

// HasRemoved reports whether a tenant was removed. One that the map just lacks may be newer.
func (m *Map) HasRemoved(tenant kv.ShardID) bool {
	return tenant.IsTenant() && tenant <= m.System.LastTenant && m.Shard(tenant) == nil
}

func (m *Map) findTenant(id kv.ShardID) (index int, found bool) {
	i := sort.Search(len(m.Tenants), func(i int) bool { return m.Tenants[i].ID >= id })
	return i, i < len(m.Tenants) && m.Tenants[i].ID == id
}

// AddTenant returns the map with a new tenant, whose ID is System.LastTenant. Its replicas are on
// nodes that run, have room, and are in directories, which has the incarnations of their replicas.
func (m *Map) AddTenant(
	name string, quotaBytes int64, r *Reports, directories map[kv.NodeID]kv.Incarnation,
) (Map, error) {
	if len(m.Tenants) >= TenantsMax {
		return Map{}, kv.Invalid("the cluster has %d tenants, the maximum", TenantsMax)
	}
	next, _ := m.AdoptTenants(r)
	next.System.LastTenant = max(next.System.LastTenant+1, kv.FirstTenant)
	s := Shard{ID: next.System.LastTenant, Epoch: 1, Tenant: &Tenant{Name: name}}
	if err := s.setQuota(quotaBytes); err != nil {
		return Map{}, err
	}
	c, wanted := newChoice(&next, r), m.replicas(r)
	c.directories = directories
	wanted = min(wanted, len(c.candidates(&s)))
	for range wanted {
		c.addCopy(&s, 0)
	}
	if 2*len(s.Nodes) <= wanted {
		return Map{}, kv.Because(kv.ErrNotReady, "a tenant has %d replicas, but only %d nodes run "+
			"and have free space; see miruvor status", wanted, len(s.Nodes))
	}
	leads := map[kv.NodeID]int{}
	for other := range m.DataShards {
		leads[other.Nodes[0]]++
	}
	for _, id := range s.Nodes {
		if st := r.answered[id]; st == nil || st.AvoidsLeading {
			leads[id] = math.MaxInt
		}
	}
	slices.SortStableFunc(s.Nodes, func(a, b kv.NodeID) int {
		return cmp.Compare(leads[a], leads[b])
	})
	for i, id := range s.Nodes {
		s.Tenant.Founders = append(s.Tenant.Founders,
			Replica{ID: kv.ReplicaID(i + 1), Node: id, Incarnation: directories[id]})
	}
	next.Tenants = append(next.Tenants, s)
	return next, next.Validate()
}

// SetQuota returns the map in which a tenant has another quota.
func (m *Map) SetQuota(tenant kv.ShardID, quotaBytes int64) (Map, error) {
	i, found := m.findTenant(tenant)
	if !found {
		return Map{}, kv.ErrTenantNotFound
	}
	next := m.next()
	return next, next.Tenants[i].setQuota(quotaBytes)
}

func (s *Shard) setQuota(bytes int64) error {
	if bytes < 0 || bytes > kv.TenantQuotaMax {
		return kv.Invalid("quota: %d bytes; a tenant is one shard, and can have up to %d GiB",
			bytes, kv.TenantQuotaMax>>30)
	}
	s.Tenant = new(*s.Tenant)
	s.Tenant.QuotaBytes = cmp.Or(bytes, kv.TenantQuotaDefault)
	return nil
}

// RemoveTenant returns the map without a tenant. Each node then deletes its replica.
func (m *Map) RemoveTenant(tenant kv.ShardID) (Map, error) {
	i, found := m.findTenant(tenant)
	if !found {
		return Map{}, kv.ErrTenantNotFound
	}
	next := m.next()
	next.Tenants = slices.Delete(next.Tenants, i, i+1)
	return next, nil
}

// FirstDescriptor returns the descriptor with which a tenant's founders begin. It must be the same
// by any version of the map.
func (s *Shard) FirstDescriptor() Descriptor {
	first := Shard{ID: s.ID, Epoch: 1}
	for _, rep := range s.Tenant.Founders {
		first.Nodes = append(first.Nodes, rep.Node)
	}
	d := NewDescriptor(first)
	d.Replicas = s.Tenant.Founders
	return d
}

// validateTenants checks that the tenants are in order, and have all keys.
func (m *Map) validateTenants() error {
	last := kv.FirstTenant - 1
	for i := range m.Tenants {
		s := &m.Tenants[i]
		if s.ID <= last || s.ID > m.System.LastTenant || s.Tenant == nil ||
			!s.Range.ContainsRange(kv.Range{}) || s.Split != nil || s.Merge != nil {
			return fmt.Errorf("%w: shard %v is not a valid tenant", kv.ErrCorrupt, s.ID)
		}
		last = s.ID
	}
	return nil
}
