package placement

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

// Tenant is what the map's entry of a tenant has beside that of any shard. Package tenancy changes
// it.
type Tenant struct {
	Settings
	State TenantState `json:",omitempty"`
	// Since is the version of the map from which on requests are routed as they are now.
	Since uint64 `json:",omitempty"`
	// Job identifies the job that is Filling, Switching or Releasing the shard.
	Job uint64 `json:",omitempty"`
	// Replaces is the shard that serves the tenant until that job is done, if any.
	Replaces kv.ShardID `json:",omitempty"`
	// Lost shards serve no client. A recovery has found no replica, or no end of their claim.
	Lost bool `json:",omitempty"`
	// Sealed means that the shard's job ends by giving it a fence. So a replica without a fence has
	// only a part of the tenant's first keys.
	Sealed bool `json:",omitempty"`
	// Origin is where a standby has last seen the tenant.
	Origin Origin `json:",omitzero"`
	// Founders are the first replicas. A node creates the one that names its directory. The first
	// leads the first term.
	Founders []Replica `json:",omitempty"`
}

// Origin names a history of a standby's source.
type Origin struct {
	Cluster kv.ClusterID
	// Generation changes when the standby starts over, or is promoted by force.
	Generation uint64
}

// IsUnopened reports whether a standby has added the shard, and routes no requests to it yet.
func (t *Tenant) IsUnopened() bool { return t.State == Filling && t.Origin != Origin{} }

// Settings are what a tenant keeps when it gets another shard.
type Settings struct {
	ID         kv.TenantID `json:",omitempty"`
	Name       string
	QuotaBytes int64
	// Prefix is empty if the tenant has a key space of its own.
	Prefix []byte   `json:",omitempty"`
	Share  kv.Share `json:",omitzero"`
	// OwnsUser is true if the user of the same name was created with the tenant.
	OwnsUser bool `json:",omitempty"`
	// Claimed is the revision up to which the default tenant had the prefix, if it had keys there.
	Claimed kv.Revision `json:",omitempty"`
	// Former is the deleted tenant of the same name whose backup was restored into this one.
	Former kv.TenantID `json:",omitempty"`
}

// TenantState is the state of a tenant's shard. Package tenancy has the transitions.
type TenantState string

// The states.
const (
	// Detached shards are in no catalog: release 0.3.0, a restore or a recovery has left them.
	Detached TenantState = ""
	// Filling shards are written by a job. No client reaches them.
	Filling TenantState = "filling"
	// Switching is Filling while the requests for its keys wait.
	Switching TenantState = "switching"
	// Clearing is Serving while the default tenant still has its old copy of the keys.
	Clearing TenantState = "clearing"
	// Serving shards take their tenant's requests.
	Serving TenantState = "serving"
	// Releasing shards are removed if they prove to be empty. Their requests wait.
	Releasing TenantState = "releasing"
)

// IsNew reports whether the shard is yet to serve.
func (s TenantState) IsNew() bool { return s == Filling || s == Switching }

// IsCurrent reports whether the shard has the keys of its tenant.
func (s TenantState) IsCurrent() bool { return s != Detached && !s.IsNew() }

// ClaimedUnknown is Settings.Claimed after a recovery has interrupted the claim, or a restore has
// taken the default tenant back before it. No key has it.
const ClaimedUnknown = kv.FirstRevision

// Recovered returns the entry for a map that may have missed the end of its job. A new shard may
// have served since, so it is kept. The default tenant may have missed the deletion of its copy.
// Amid a claim it may also have done that deletion, so an operator has to choose between the two.
func (t Tenant) Recovered() *Tenant {
	switch {
	case t.IsUnopened():
	case t.State.IsNew() && t.Replaces == 0 && len(t.Prefix) > 0:
		t.State, t.Job, t.Claimed, t.Lost = Clearing, 0, ClaimedUnknown, true
	case t.State.IsNew():
		t.Settings = Settings{Name: t.Name, QuotaBytes: t.QuotaBytes}
		t.State, t.Job, t.Replaces = Detached, 0, 0
	case t.Claimed != 0:
		t.State, t.Job = Clearing, 0
	}
	return &t
}

// TenantsMax bounds the tenants of a cluster, for the reason of ShardsMax.
const TenantsMax = 3000

// Of returns the map by which the requests of a tenant are routed. Unless that is the default
// tenant, it has only the version and one shard, with all keys and without nodes.
func (m *Map) Of(tenant kv.ShardID) *Map {
	if tenant == kv.DefaultTenant {
		return m
	}
	system := Shard{Epoch: m.Version()}
	if entry := m.Shard(tenant); entry != nil {
		system.Gap = entry.Gap
	}
	return &Map{System: system, Shards: []Shard{{ID: tenant}}}
}

// HasRemoved reports whether a tenant was removed. One that the map just lacks may be newer.
func (m *Map) HasRemoved(tenant kv.ShardID) bool {
	return tenant.IsTenant() && tenant <= m.System.LastTenant && m.Shard(tenant) == nil
}

// HasTenantsOf reports whether two maps have the same tenants, with the same shards and settings.
func (m *Map) HasTenantsOf(o *Map) bool {
	current := func(m *Map) []Shard {
		isNew := func(s Shard) bool { return s.Tenant.State.IsNew() }
		return slices.DeleteFunc(slices.Clone(m.Tenants), isNew)
	}
	return m.System.LastTenant == o.System.LastTenant &&
		slices.EqualFunc(current(m), current(o), func(a, b Shard) bool {
			return a.ID == b.ID && reflect.DeepEqual(a.Tenant.Settings, b.Tenant.Settings)
		})
}

func (m *Map) findTenant(id kv.ShardID) (index int, found bool) {
	i := sort.Search(len(m.Tenants), func(i int) bool { return m.Tenants[i].ID >= id })
	return i, i < len(m.Tenants) && m.Tenants[i].ID == id
}

// AddTenant returns the map with a new shard, whose ID is System.LastTenant. Its replicas are on
// nodes that run, have room, and are in directories, which has the incarnations of their replicas.
func (m *Map) AddTenant(
	name string, quotaBytes int64, r *Reports, directories map[kv.NodeID]kv.Incarnation,
) (Map, error) {
	if len(m.Tenants) >= TenantsMax {
		return Map{}, kv.Invalid("the cluster has %d tenants, the maximum", TenantsMax)
	}
	next, _ := m.AdoptTenants(r)
	next.System.LastTenant = max(next.System.LastTenant+1, kv.FirstTenant)
	s := Shard{ID: next.System.LastTenant, Epoch: 1, Tenant: &Tenant{}}
	s.Tenant.Name = name
	if err := s.Tenant.SetQuota(quotaBytes); err != nil {
		return Map{}, err
	}
	c, wanted := newChoice(&next, r), m.replicas(r)
	c.directories = directories
	// Lost nodes can't be removed while a tenant has no leader, so its next shard must not wait.
	wanted = min(wanted, len(slices.DeleteFunc(c.candidates(&s), r.cannotReturn)))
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
		if !r.takesLeaders(id) {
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

// SetQuota sets the quota. 0 is the default.
func (s *Settings) SetQuota(bytes int64) error {
	if bytes < 0 || bytes > kv.TenantQuotaMax {
		return kv.Invalid("quota: %d bytes; a tenant is one shard, and can have up to %d GiB",
			bytes, kv.TenantQuotaMax>>30)
	}
	s.QuotaBytes = cmp.Or(bytes, kv.TenantQuotaDefault)
	return nil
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
