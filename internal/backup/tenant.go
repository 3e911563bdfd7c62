package backup

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// Tenant begins the section with a tenant's keys and leases. Sections are in the order of the IDs.
// A backup is written as a stream, so one that could not be finished stays in the file, marked as
// void. Another of the same tenant may follow it.
type Tenant struct {
	// Name and Shard are as in the backup's users and roles.
	Name       string
	Shard      kv.ShardID
	Revision   kv.Revision
	QuotaBytes int64
	// Section counts the sections before it, void ones included.
	Section int
}

func appendTenant(buf []byte, t *Tenant) []byte {
	buf = binary.AppendUvarint(appendBytes(buf, []byte(t.Name)), uint64(t.Shard))
	return binary.AppendUvarint(binary.AppendUvarint(buf, uint64(t.Revision)), uint64(t.QuotaBytes))
}

func decodeTenant(d *decoder) Tenant {
	return Tenant{
		Name:       string(d.bytes("tenant's name", 1, keyBytesMax)),
		Shard:      kv.ShardID(d.uint("tenant", uint64(kv.FirstTenant), math.MaxInt32)),
		Revision:   d.revision("tenant's revision", kv.FirstRevision),
		QuotaBytes: int64(d.uint("quota", 1, kv.TenantQuotaMax)),
	}
}

// section is the reader's state for the keys and leases of one tenant, at first the default one.
type section struct {
	Tenant
	to           Sink
	keys, leases int64
	lastKey      []byte
	lastLease    kv.LeaseID
	// leased has the leases with keys that were not read yet.
	leased map[kv.LeaseID]bool
	isVoid bool
	// Changes are above after, but for the keys of a base. lastChange is the last one's revision.
	after, lastChange kv.Revision
	hasBase           bool
}

// beginTenant reads the record of a block of kindTenant.
func (r *reader) beginTenant(d *decoder) {
	r.endSection(d)
	t := decodeTenant(d)
	if listed, _ := r.tables.Tenant(t.Name); listed.Shard != t.Shard {
		d.fail("the users and roles don't have this tenant")
	}
	if t.Shard < r.in.Shard || t.Shard == r.in.Shard && !r.in.isVoid {
		d.fail("tenant is not above the one before")
	}
	t.Section = r.in.Section + 1
	r.in = section{Tenant: t, leased: map[kv.LeaseID]bool{}}
	if d.problem == "" && r.sink.Tenant != nil {
		r.in.to = r.sink.Tenant(t)
	}
}

// voidTenant reads the record of a block of kindVoid: the tenant's ID.
func (r *reader) voidTenant(d *decoder) {
	d.uint("void tenant", uint64(max(r.in.Shard, kv.FirstTenant)), uint64(r.in.Shard))
	if r.in.isVoid {
		d.fail("the tenant is void already")
	}
	if r.in.isVoid = true; d.problem == "" && r.in.to.Void != nil {
		r.in.to.Void()
	}
}

// endSection checks and counts the current section.
func (r *reader) endSection(d *decoder) {
	switch s := &r.summary; {
	case r.in.isVoid:
		return
	case r.in.Shard == kv.DefaultTenant:
		s.Keys, s.Leases = r.in.keys, r.in.leases
	default:
		s.Tenants.add(r.in.keys, r.in.leases)
	}
	for id := range r.in.leased {
		d.fail(fmt.Sprintf("keys are attached to the lease %d, which is missing", id))
		break
	}
}

// TenantTotals counts the tenants of a backup, without the default one.
type TenantTotals struct {
	Count  int   `json:"count"`
	Keys   int64 `json:"keys"`
	Leases int64 `json:"leases"`
	// Omitted tenants are listed with the users, but have no section: they were deleted or lost,
	// could not be read, had moved out, or had yet to copy the cluster that they follow.
	Omitted int `json:"omitted,omitempty"`
}

func (t *TenantTotals) add(keys, leases int64) {
	*t = TenantTotals{t.Count + 1, t.Keys + keys, t.Leases + leases, t.Omitted - 1}
}

// noteUsers is called before the first tenant is counted.
func (s *Summary) noteUsers(t *auth.Tables) {
	s.Users, s.AuthEnabled, s.Tenants.Omitted = len(t.Users), t.Enabled, len(t.Tenants)
}

// NoTenant returns the error for a tenant that a backup lacks.
func NoTenant(file, tenant string) error {
	return kv.Invalid("%s has no tenant %q; miruvor check lists those that it has, and an "+
		"earlier backup may have more. The keys outside all tenants are called %q",
		file, tenant, auth.DefaultTenant)
}
