package hosting

import (
	"bytes"
	"cmp"
	"context"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// seal marks the end of a job's writes in the log of its shard, by a fence that all maps pass.
func (m *Manager) seal(ctx context.Context, shard kv.ShardID) error {
	return m.persist(ctx, func() error {
		return m.cfg.Node.Fence(ctx, shard, wire.Fence{MapVersion: 1})
	})
}

// Adopt gives a new or lost tenant the shard that a recovery has left for its name.
func (m *Manager) Adopt(ctx context.Context, to placement.Settings) (kv.ShardID, error) {
	s := tenancy.Adoptable(m.cfg.Node.ShardMap(), to.Name)
	if s == nil {
		return 0, kv.Invalid("there is no detached shard named %q to adopt", to.Name)
	}
	if err := m.checkFilled(ctx, s); err != nil {
		return 0, err
	}
	return s.ID, m.Change(ctx, tenancy.Adopt(s.ID, to))
}

// checkFilled refuses a shard that its job has filled only in part.
func (m *Manager) checkFilled(ctx context.Context, s *placement.Shard) error {
	if !s.Tenant.Sealed {
		_, err := m.FirstKey(ctx, s.ID) // an unfinished copy refuses
		return err
	}
	switch found, err := m.cfg.Node.DescribeTenant(ctx, s.ID); {
	case len(found) == 0 || found[0].State.Shard.Leader == 0:
		return cmp.Or(err, kv.ErrNoLeader)
	case !found[0].State.Sealed:
		return kv.Invalid("shard %d was filled only in part; repeat the claim or the restore", s.ID)
	}
	return nil
}

// replaceLost makes the claim one for the lost tenant of its name and prefix, if there is one.
func (c *claim) replaceLost(ctx context.Context) error {
	old := tenancy.Current(c.cfg.Node.ShardMap(), c.fill.Name)
	if old == nil || !old.Tenant.Lost || !bytes.Equal(old.Tenant.Prefix, c.fill.Prefix) {
		return nil
	}
	c.fill.ID, c.fill.Replaces = old.Tenant.ID, old.ID
	c.fill.QuotaBytes = cmp.Or(c.fill.QuotaBytes, old.Tenant.QuotaBytes)
	left, err := c.from.Range(ctx,
		kv.RangeRequest{Range: kv.PrefixRange(c.fill.Prefix), Limit: 1, KeysOnly: true})
	if err == nil && len(left.KVs) == 0 {
		return kv.Because(kv.ErrTenantExists, "the tenant %q is lost, and the default tenant has "+
			"no copy of its keys; restore or delete it", c.fill.Name)
	}
	return err
}

// lastOfCopy returns a revision up to which the default tenant's keys under a shard's prefix are
// the old copy.
func (m *Manager) lastOfCopy(
	ctx context.Context, store kv.Store, s *placement.Shard,
) (kv.Revision, error) {
	if s.Tenant.Claimed != placement.ClaimedUnknown {
		return s.Tenant.Claimed, nil
	}
	now, err := store.Range(ctx, kv.RangeRequest{Range: kv.PointRange(s.Tenant.Prefix)})
	if err == nil {
		err = m.cfg.Node.RefreshMap(ctx)
	}
	if err == nil && m.cfg.Node.ShardMap().HasRemoved(s.ID) { // the prefix may have returned
		err = tenancy.ErrAbandoned
	}
	return now.Revision, err
}
