package hosting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/versions"
)

// Copier is a tenant that can take the versions of another.
type Copier interface {
	// BeginCopy is for a new shard, and is called once.
	BeginCopy(ctx context.Context) (Copy, error)
}

// Copy writes versions under their own revisions. Its leases don't expire before Finish.
type Copy interface {
	// Add takes events in the order of their revisions, and keeps no memory of theirs. Flush writes
	// all that it has taken.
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
	// source reads the prefix in the default tenant, and out writes the new shard.
	source *versions.Store
	out    Copy
	// bytes counts the keys and values of all copied versions.
	bytes int64
	// leased has the copied keys that have a lease now.
	leased map[string]kv.LeaseID
	leases leaseCopy
}

// Claim makes a tenant of a prefix while it serves, with its history and leases. Without a quota in
// s, the tenant gets at least twice its size.
func (m *Manager) Claim(ctx context.Context, s placement.Settings) (kv.ShardID, error) {
	from, err := m.cfg.Node.Tenant(ctx, kv.DefaultTenant)
	if err != nil {
		return 0, err
	}
	c := &claim{Manager: m, from: from, leased: map[string]kv.LeaseID{}}
	defer func() {
		if c.source != nil {
			c.source.Close()
		}
	}()
	c.fill = Fill{Settings: s, Prepare: c.prepare, Finish: c.finish}
	if err := c.checkImports(ctx); err != nil { // a refusal should cost no shard
		return 0, err
	}
	if err := c.replaceLost(ctx); err != nil {
		return 0, err
	}
	shard, err := m.Fill(ctx, &c.fill)
	if errors.Is(err, kv.ErrCompacted) {
		err = kv.Because(kv.ErrConflict, "a compaction has overtaken the copy; try again")
	}
	if err != nil {
		return 0, err
	}
	m.cfg.Log.Info("a prefix has become a tenant", "prefix", string(s.Prefix), "tenant", s.Name,
		"revision", int64(c.source.Head().Revision), "bytes", c.bytes, event.Move)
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
	pages := versions.Cursor{Read: c.from.Range, Request: kv.RangeRequest{
		Range: kv.PrefixRange([]byte(kv.ImportMarks)), KeysOnly: true, Limit: pageKeys,
	}}
	return pages.Each(kv.WithContinuation(ctx), func(marks []kv.KeyValue) error {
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
	case plainPrefix().Match(prefix):
		return " --prefix " + string(prefix)
	}
	return fmt.Sprintf(" --hex --prefix %x", prefix)
}

var plainPrefix = lazy.Regexp(`^[\w/.:-]+$`)

// Before the pause, a claim catches up until a round is short, or for so many rounds.
const (
	shortRound = 100 * time.Millisecond
	roundsMax  = 8
)

// A page is small enough not to delay the requests of clients.
const (
	pageKeys  = 1000
	pageBytes = 1 << 20
)

func (c *claim) prepare(ctx context.Context, shard kv.ShardID) (err error) {
	if c.to, err = c.cfg.Node.Tenant(ctx, shard); err != nil {
		return err
	}
	copier, ok := c.to.(Copier)
	if !ok {
		return kv.Invalid("this store can't make a tenant of a prefix")
	}
	if c.out, err = copier.BeginCopy(ctx); err != nil {
		return err
	}
	keys := kv.PrefixRange(c.fill.Prefix)
	c.leases = leaseCopy{rt: c.cfg.Runtime, from: c.from, to: c.out, keys: keys}
	opts := versions.Options{
		Request: kv.RangeRequest{Range: keys, Limit: pageKeys, BytesMax: pageBytes},
		Retry:   versions.Retry{Runtime: c.cfg.Runtime}, Temp: versions.Temp{Dir: c.cfg.Temp},
	}
	// The history up to this revision belongs to an earlier tenant of the prefix.
	retired := c.cfg.Node.ShardMap().System.Retired.Floor(keys)
	c.source, err = versions.OpenHistory(kv.WithContinuation(ctx), c.from, opts, retired)
	if err == nil {
		err = c.copy(ctx, c.source.ByRevision)
	}
	if err == nil {
		err = c.copyLeases(ctx)
	}
	for round := 0; err == nil && round < roundsMax; round++ {
		began := c.cfg.Runtime.Now()
		err = c.copy(ctx, c.source.CatchUp)
		if c.cfg.Runtime.Now().Sub(began) < shortRound {
			break
		}
	}
	return err
}

// copy writes all that a read of the source visits, and brings the new shard to its revision.
func (c *claim) copy(
	ctx context.Context, read func(context.Context, func([]kv.Event) error) error,
) error {
	err := read(kv.WithContinuation(ctx), func(events []kv.Event) error {
		if err := c.count(events); err != nil {
			return err
		}
		return c.out.Add(ctx, &kv.WatchResponse{Events: events})
	})
	if err == nil {
		err = c.out.Add(ctx, &kv.WatchResponse{Revision: c.source.Head().Revision})
	}
	if err != nil {
		return err
	}
	return c.out.Flush(ctx)
}

// count notes the sizes and leases of some versions, and refuses what a tenant can't hold.
func (c *claim) count(events []kv.Event) error {
	for i := range events {
		v := &events[i].KV
		if err := kv.CheckTenantKey(v.Key); err != nil {
			return fmt.Errorf("%w; delete it, and compact at a later revision", err)
		}
		c.bytes += int64(len(v.Key) + len(v.Value))
		if v.Lease == 0 || events[i].Deleted {
			delete(c.leased, string(v.Key))
		} else {
			c.leased[string(v.Key)] = v.Lease
		}
	}
	if highest := cmp.Or(c.fill.room.ClaimBytesMax, kv.TenantQuotaMax); c.bytes > highest {
		return kv.Invalid("the keys and their history exceed the highest quota, %s; delete keys, "+
			"and compact", notation.Size(highest))
	}
	if quota := c.fill.QuotaBytes; quota > 0 && c.bytes > quota {
		return kv.Invalid("the keys and their history exceed the quota of %s; raise it, or compact",
			notation.Size(quota))
	}
	return nil
}

// copyLeases copies none for a prefix that nobody has used.
func (c *claim) copyLeases(ctx context.Context) error {
	if c.bytes == 0 {
		return nil
	}
	return c.leases.update(ctx, c.leased)
}

// finish runs while no client can read or write the prefix.
func (c *claim) finish(ctx context.Context, _ kv.ShardID) error {
	err := c.checkImports(ctx)
	if err == nil {
		err = c.copy(ctx, c.source.CatchUp)
	}
	if err == nil {
		err = c.copyLeases(ctx)
	}
	if err == nil {
		err = c.out.Finish(ctx, c.source.Head().Floor)
	}
	if err == nil {
		err = c.leases.revokeEnded(ctx, c.to)
	}
	if c.bytes > 0 {
		c.fill.Outcome.Claimed = c.source.Head().Revision
	}
	c.fill.Outcome.QuotaBytes = cmp.Or(c.fill.QuotaBytes,
		min(max(2*c.bytes, kv.TenantQuotaDefault), kv.TenantQuotaMax))
	return err
}
