package hosting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// Copier is a tenant that can take the versions of another.
type Copier interface {
	// BeginCopy is for a new shard, and is called once.
	BeginCopy(ctx context.Context) (Copy, error)
}

// Copy writes versions under their own revisions. Its leases don't expire before Finish.
type Copy interface {
	// Add takes events in the order of their revisions, and Flush writes all that it has taken.
	Add(ctx context.Context, resp *kv.WatchResponse) error
	Flush(ctx context.Context) error
	// Grant and Forget change a lease, but not its keys. They are safe for concurrent use.
	Grant(ctx context.Context, l kv.Lease) error
	Forget(ctx context.Context, id kv.LeaseID) error
	// Finish compacts at floor, and lets the tenant take writes.
	Finish(ctx context.Context, floor kv.Revision) error
}

// claim moves a prefix from the default tenant into a new one.
type claim struct {
	*Manager
	fill     Fill
	from, to kv.Tenant
	versions versionCopy
	leases   leaseCopy
}

// Claim makes a tenant of a prefix while it serves, with its history and leases. Without a quota in
// s, the tenant gets at least twice its size.
func (m *Manager) Claim(ctx context.Context, s placement.Settings) (kv.ShardID, error) {
	from, err := m.cfg.Node.Tenant(ctx, kv.DefaultTenant)
	if err != nil {
		return 0, err
	}
	c := &claim{Manager: m, from: from}
	defer c.versions.close()
	c.fill = Fill{Settings: s, Prepare: c.prepare, Finish: c.finish}
	if err := c.checkImports(ctx); err != nil { // a refusal should cost no shard
		return 0, err
	}
	if err := c.replaceLost(ctx); err != nil {
		return 0, err
	}
	shard, err := m.Fill(ctx, &c.fill)
	if err != nil {
		return 0, err
	}
	m.cfg.Log.Info("a prefix has become a tenant", "prefix", string(s.Prefix), "tenant", s.Name,
		"revision", int64(c.versions.through), "bytes", c.versions.bytes, event.Move)
	_, _ = m.clear(ctx, shard) // else the leader does it
	return shard, nil
}

// claimWanted claims a prefix if the users still ask for that, and no other job does it.
func (m *Manager) claimWanted(ctx context.Context, prefix string) error {
	d, err := m.cfg.Users.Demand(ctx, true)
	now := m.cfg.Node.ShardMap()
	s := placement.Settings{Name: tenancy.NameFor(now, []byte(prefix)), Prefix: []byte(prefix)}
	switch {
	case err != nil || !slices.Contains(d.Wanted, prefix) || d.NeedsImport(now) ||
		tenancy.Overlapping(now, s.Prefix) != nil:
		return err
	case d.Full != nil:
		return d.Full
	case tenancy.Detached(now, s.Name) != nil:
		return kv.Invalid("the detached shard %q may have its keys; adopt or delete that", s.Name)
	}
	if _, err = m.Claim(ctx, s); errors.Is(err, kv.ErrTenantExists) {
		return nil
	}
	return err
}

var errImporting = kv.Invalid("an import of these keys is unfinished")

// checkImports returns errImporting. An import writes its keys together with its mark, so they must
// stay in one tenant.
func (c *claim) checkImports(ctx context.Context) error {
	req := kv.RangeRequest{Range: kv.PrefixRange([]byte(kv.ImportMarks)), KeysOnly: true}
	return eachPage(ctx, c.from, req, func(marks []kv.KeyValue) error {
		for i := range marks {
			prefix := marks[i].Key[len(kv.ImportMarks):]
			if kv.PrefixRange(prefix).Overlaps(kv.PrefixRange(c.fill.Prefix)) {
				return fmt.Errorf("%w; let it finish, or run miruvor import --abandon%s",
					errImporting, prefixFlag(prefix))
			}
		}
		return nil
	})
}

// prefixFlag returns the flags that name a prefix, in a form that any shell takes literally.
func prefixFlag(prefix []byte) string {
	switch {
	case len(prefix) == 0:
		return ""
	case plainPrefix.Match(prefix):
		return " --prefix " + string(prefix)
	}
	return fmt.Sprintf(" --hex --prefix %x", prefix)
}

var plainPrefix = regexp.MustCompile(`^[\w/.:-]+$`)

// Before the pause, a claim catches up until a round is short, or for so many rounds.
const (
	shortRound = 100 * time.Millisecond
	roundsMax  = 8
)

func (c *claim) prepare(ctx context.Context, shard kv.ShardID) (err error) {
	if c.to, err = c.cfg.Node.Tenant(ctx, shard); err != nil {
		return err
	}
	copier, ok := c.to.(Copier)
	if !ok {
		return kv.Invalid("this store can't make a tenant of a prefix")
	}
	out, err := copier.BeginCopy(ctx)
	if err != nil {
		return err
	}
	keys := kv.PrefixRange(c.fill.Prefix)
	c.versions = versionCopy{
		from: c.from, to: out, keys: keys, temp: c.cfg.Temp, leased: map[string]kv.LeaseID{},
		bytesMax: cmp.Or(c.fill.QuotaBytes, kv.TenantQuotaMax),
	}
	c.leases = leaseCopy{rt: c.cfg.Runtime, from: c.from, to: out, keys: keys}
	retired := c.cfg.Node.ShardMap().System.Retired.Floor(keys)
	if err = c.versions.begin(ctx, retired); err == nil {
		err = c.copyLeases(ctx)
	}
	for round := 0; err == nil && round < roundsMax; round++ {
		began := c.cfg.Runtime.Now()
		if err = c.versions.catchUp(ctx); c.cfg.Runtime.Now().Sub(began) < shortRound {
			break
		}
	}
	return err
}

// copyLeases copies none for a prefix that nobody has used.
func (c *claim) copyLeases(ctx context.Context) error {
	if c.versions.bytes == 0 {
		return nil
	}
	return c.leases.update(ctx, c.versions.leased)
}

// finish runs while no client can read or write the prefix.
func (c *claim) finish(ctx context.Context, _ kv.ShardID) error {
	v := &c.versions
	err := c.checkImports(ctx)
	if err == nil {
		err = v.catchUp(ctx)
	}
	if err == nil {
		err = c.copyLeases(ctx)
	}
	if err == nil {
		err = v.to.Finish(ctx, v.floor)
	}
	if err == nil {
		err = c.leases.revokeEnded(ctx, c.to)
	}
	if v.bytes > 0 {
		c.fill.Outcome.Claimed = v.through
	}
	c.fill.Outcome.QuotaBytes = cmp.Or(c.fill.QuotaBytes,
		min(max(2*v.bytes, kv.TenantQuotaDefault), kv.TenantQuotaMax))
	return err
}
