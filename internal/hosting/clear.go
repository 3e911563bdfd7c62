package hosting

import (
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/versions"
)

// clear deletes the default tenant's copy of a claimed prefix, and returns a revision without it,
// or 0 if there was none. It deletes no later version: if this node is slow, the prefix may have
// returned to the default tenant by now. It runs once more before a tenant is removed, since a
// recovery may have brought the copy back.
func (m *Manager) clear(ctx context.Context, shard kv.ShardID) (kv.Revision, error) {
	s := m.cfg.Node.ShardMap().Shard(shard)
	if s == nil || s.Tenant.Claimed == 0 {
		return 0, nil
	}
	store, err := m.cfg.Node.Tenant(ctx, kv.DefaultTenant)
	if err != nil {
		return 0, err
	}
	upTo, err := m.lastOfCopy(ctx, store, s)
	if err != nil {
		return 0, err
	}
	c := clearing{m.cfg.Runtime, store, kv.PrefixRange(s.Tenant.Prefix), upTo}
	req := kv.RangeRequest{Range: c.keys, Limit: pageKeys, BytesMax: pageBytes}
	pages := versions.Cursor{Read: store.Range, Request: req}
	err = pages.Each(kv.WithContinuation(ctx), func(page []kv.KeyValue) error {
		return c.delete(ctx, page)
	})
	if err != nil {
		return 0, err
	}
	after, err := store.Range(ctx, kv.RangeRequest{Range: kv.PointRange(s.Tenant.Prefix)})
	if err != nil {
		return 0, err
	}
	return after.Revision, m.Change(ctx, tenancy.Cleared(s.Tenant.ID))
}

type clearing struct {
	rt    sched.Runtime
	store kv.Store
	keys  kv.Range
	upTo  kv.Revision
}

func (c *clearing) delete(ctx context.Context, page []kv.KeyValue) error {
	var leases []kv.LeaseID
	for i := range page {
		if v := &page[i]; v.Lease != 0 && v.ModRevision <= c.upTo {
			leases = append(leases, v.Lease)
		}
	}
	slices.Sort(leases)
	leases = slices.Compact(leases)
	err := sched.Each(c.rt, len(leases), func(i int) error { return c.revoke(ctx, leases[i]) })
	if err != nil {
		return err
	}
	keys := kv.Range{Start: page[0].Key, End: kv.PointRange(page[len(page)-1].Key).End}
	resp, err := c.store.Txn(ctx, kv.TxnRequest{
		Compares: []kv.Compare{{
			Key: keys.Start, RangeEnd: keys.End, Target: kv.CompareMod, Relation: kv.Less,
			Number: int64(c.upTo) + 1,
		}},
		Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: keys}}},
	})
	if err == nil && !resp.Succeeded {
		err = kv.Because(kv.ErrConflict, "the default tenant has newer keys in %v; save "+
			"and delete them with miruvor --tenant default", keys)
	}
	return err
}

// revoke revokes the old copy of a lease. A holder outside the tenant would otherwise go on to
// renew that, while its keys expire.
func (c *clearing) revoke(ctx context.Context, id kv.LeaseID) error {
	lease, err := c.store.LeaseTimeToLive(ctx, id, true)
	if err == nil && len(lease.Keys) > 0 && firstOutside(c.keys, lease.Keys) == nil {
		_, err = c.store.LeaseRevoke(ctx, id)
	}
	if errors.Is(err, kv.ErrLeaseNotFound) {
		return nil
	}
	return err
}
