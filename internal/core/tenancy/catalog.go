package tenancy

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// DefaultName names the keys outside all tenants.
const DefaultName = "default"

// Tenant is a tenant as its callers see it. The JSON is that of a Listing.
type Tenant struct {
	Name  string     `json:"name"`
	Shard kv.ShardID `json:"shard"`
	// These are placement.Settings. A Listing may omit the ID: see Identity.
	ID       kv.TenantID `json:"first_shard,omitempty"`
	Prefix   []byte      `json:"prefix,omitempty"`
	Share    kv.Share    `json:"share,omitzero"`
	OwnsUser bool        `json:"owns_user,omitempty"`
	Claimed  kv.Revision `json:"claimed,omitempty"`
	Former   kv.TenantID `json:"-"`
	Handover Handover    `json:"handover,omitzero"`

	// Paused means that its requests wait.
	Paused bool `json:"-"`
	// Since is that of its entry in the map, and 0 if only a Listing has it.
	Since uint64 `json:"-"`
}

// Default is the default tenant.
var Default = &Tenant{}

// Identity tells a tenant from earlier ones of its name. A restore does not change it.
func (t *Tenant) Identity() kv.TenantID { return cmp.Or(t.ID, kv.TenantID(t.Shard)) }

// Label returns the name for a message.
func (t *Tenant) Label() string { return cmp.Or(t.Name, DefaultName) }

// HasOwnKeys reports whether the tenant has a key space of its own.
func (t *Tenant) HasOwnKeys() bool { return t.Name != "" && len(t.Prefix) == 0 }

// Settings returns the tenant's settings with a quota.
func (t *Tenant) Settings(quotaBytes int64) placement.Settings {
	return placement.Settings{
		ID: t.Identity(), Name: t.Name, QuotaBytes: quotaBytes, Prefix: t.Prefix, Share: t.Share,
		OwnsUser: t.OwnsUser, Claimed: t.Claimed, Former: t.Former,
	}
}

func tenantOf(s *placement.Shard) Tenant {
	e := s.Tenant
	return Tenant{
		Name: e.Name, Shard: s.ID, ID: e.ID, Prefix: e.Prefix, Share: e.Share, OwnsUser: e.OwnsUser,
		Claimed: e.Claimed, Former: e.Former, Since: e.Since, Paused: e.Job != 0,
	}
}

// Catalog routes requests by one version of the map. It is immutable.
type Catalog struct {
	Version uint64
	// Tenants are in the order of their names.
	Tenants []Tenant
	// prefixes are in the order of their keys. They include those that are switching to a tenant.
	prefixes []prefixRoute
}

type prefixRoute struct {
	keys   kv.Range
	tenant *Tenant
}

// NewCatalog returns the catalog of a map, with the listed tenants that it has not imported.
func NewCatalog(m *placement.Map, listed []Tenant) *Catalog {
	c, replaced, names := &Catalog{Version: m.Version()}, map[kv.ShardID]bool{}, map[string]bool{}
	for i := range m.Tenants {
		switch s := &m.Tenants[i]; {
		case s.Tenant.State.IsCurrent():
			c.Tenants, names[s.Tenant.Name] = append(c.Tenants, tenantOf(s)), true
		case isTakingPrefix(s.Tenant):
			c.addPrefix(new(tenantOf(s)))
		case s.Tenant.State == placement.Switching:
			replaced[s.Tenant.Replaces] = true
		}
	}
	for _, t := range listed {
		if t.Paused = t.Handover.ID != ""; !names[t.Name] {
			c.Tenants = append(c.Tenants, t)
		}
	}
	slices.SortFunc(c.Tenants, func(a, b Tenant) int { return strings.Compare(a.Name, b.Name) })
	for i := range c.Tenants {
		t := &c.Tenants[i]
		t.Paused = t.Paused || replaced[t.Shard]
		c.addPrefix(t)
	}
	slices.SortFunc(c.prefixes, func(a, b prefixRoute) int {
		return bytes.Compare(a.keys.Start, b.keys.Start)
	})
	return c
}

// isTakingPrefix reports whether a shard is about to take its keys from the default tenant.
func isTakingPrefix(e *placement.Tenant) bool {
	return e.State == placement.Switching && e.Replaces == 0
}

func (c *Catalog) addPrefix(t *Tenant) {
	if len(t.Prefix) > 0 {
		c.prefixes = append(c.prefixes, prefixRoute{kv.PrefixRange(t.Prefix), t})
	}
}

// HasPrefixes reports whether keys can decide a request's tenant.
func (c *Catalog) HasPrefixes() bool { return len(c.prefixes) > 0 }

// Prefixes returns the keys that tenants have by their prefixes.
func (c *Catalog) Prefixes() (keys kv.RangeSet) {
	for _, p := range c.prefixes {
		keys = append(keys, p.keys)
	}
	return keys
}

// Owners returns two of the tenants that have keys of a range, or the only one twice.
func (c *Catalog) Owners(keys kv.Range) (first, second *Tenant) {
	rest := c.prefixes[sort.Search(len(c.prefixes), func(i int) bool {
		end := c.prefixes[i].keys.End
		return end == nil || bytes.Compare(end, keys.Start) > 0
	}):]
	switch {
	case len(rest) > 0 && rest[0].keys.ContainsRange(keys):
		return rest[0].tenant, rest[0].tenant
	case len(rest) > 1 && rest[1].keys.Overlaps(keys):
		return rest[0].tenant, rest[1].tenant
	case len(rest) > 0 && rest[0].keys.Overlaps(keys):
		return Default, rest[0].tenant
	}
	return Default, Default
}

// Route returns the tenant for a range of a request. others is that of its other ranges, or nil. It
// returns kv.ErrRerouted while the keys are paused, and kv.ErrInvalid for keys of two tenants.
func (c *Catalog) Route(others *Tenant, keys kv.Range) (*Tenant, error) {
	switch first, second := c.Owners(keys); {
	case first.Paused || second.Paused:
		return nil, kv.ErrRerouted
	case first != second:
		return nil, Across(first, second)
	case others != nil && others != first:
		return nil, Across(others, first)
	default:
		return first, nil
	}
}

// Across returns the error for a request with keys of two tenants.
func Across(a, b *Tenant) error {
	return kv.Invalid("the request spans the tenants %q and %q; ask for the keys of one, or "+
		"choose it with miruvor --tenant", a.Label(), b.Label())
}
