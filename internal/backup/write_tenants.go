package backup

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// Tenants is a node's access to all tenants. It checks no permissions.
type Tenants interface {
	TenantShards(ctx context.Context, withStates bool) ([]kv.TenantShard, error)
	// Tenant returns a TenantStore.
	Tenant(ctx context.Context, id kv.ShardID) (kv.Tenant, error)
}

// TenantStore is a tenant that tells whether it follows another cluster.
type TenantStore interface {
	kv.Store
	Follow(ctx context.Context, req wire.Follow) (wire.Followed, error)
}

// tenantAttempts limits the sections of a tenant.
const tenantAttempts = 5

var errModeChanged = errors.New("it may have copied its source again meanwhile")

// tenants writes a section for each tenant that still exists, as of its current revision.
func (j *job) tenants(ctx context.Context, listed []auth.Tenant) error {
	if len(listed) == 0 {
		return nil
	}
	if j.opts.Tenants == nil {
		return kv.Invalid("backup: the cluster has tenants, which it would omit")
	}
	byShard := func(a, b auth.Tenant) int { return cmp.Compare(a.Shard, b.Shard) }
	listed = slices.SortedFunc(slices.Values(listed), byShard)
	j.shards, _ = j.opts.Tenants.TenantShards(ctx, false) // else openTenant asks again
	// A failure takes long, so the first one finds all of these.
	var leaderless map[kv.ShardID]bool
	for some := range slices.Chunk(listed, aheadTenants) {
		for i, small := range j.readAhead(ctx, some) {
			err := kv.ErrNoLeader
			if small != nil {
				err = j.writeSmall(small)
			} else if !leaderless[some[i].Shard] {
				if err = j.tenant(ctx, some[i]); isUnavailable(err) {
					leaderless = j.findLeaderless(ctx)
				}
			}
			isLost := errors.Is(err, kv.ErrTenantLost)
			isOwn := isLost || isOvertaken(err) || isUnavailable(err) && leaderless[some[i].Shard]
			if isOwn && j.opts.Omit != nil {
				j.opts.Omit(some[i].Name, err)
			} else if err != nil && !isLost {
				// Not wrapped: callers would start the whole backup again after a compaction.
				return fmt.Errorf("tenant %q: %v", some[i].Name, err)
			}
		}
	}
	return nil
}

// isOvertaken reports whether a tenant has changed so that its section must begin again.
func isOvertaken(err error) bool {
	return errors.Is(err, kv.ErrCompacted) || errors.Is(err, errModeChanged)
}

func isUnavailable(err error) bool {
	return errors.Is(err, kv.ErrNoLeader) || errors.Is(err, kv.ErrTimeout) ||
		errors.Is(err, kv.ErrNotReady)
}

// findLeaderless returns the tenants that may be omitted. A node that is cut off finds none.
func (j *job) findLeaderless(ctx context.Context) map[kv.ShardID]bool {
	found := map[kv.ShardID]bool{}
	if j.opts.Omit != nil {
		shards, _ := j.opts.Tenants.TenantShards(ctx, true)
		for i := range shards {
			found[shards[i].ID] = shards[i].State.Shard.Leader == 0
		}
	}
	return found
}

// tenant writes one tenant. If that is restored meanwhile, it continues with the new shard.
func (j *job) tenant(ctx context.Context, t auth.Tenant) (err error) {
	shard := t.Shard
	for range tenantAttempts {
		err = j.section(ctx, Tenant{Name: t.Name, Shard: t.Shard}, shard)
		switch {
		case errors.Is(err, kv.ErrTenantNotFound):
			tables, err := j.readUsers(ctx)
			if err != nil {
				return err
			}
			now, _ := tables.Tenant(t.Name)
			if now.Identity() != t.Identity() {
				return nil // it was deleted
			}
			if now.Shard == shard {
				return kv.ErrTenantLost
			}
			shard = now.Shard
		case !isOvertaken(err):
			return err
		}
	}
	return err
}

// section writes a shard as the section t, which is void after an error.
func (j *job) section(ctx context.Context, t Tenant, shard kv.ShardID) error {
	var store TenantStore
	err := versions.Retry{}.Do(ctx, func(ctx context.Context) (err error) {
		store, t.QuotaBytes, err = j.openTenant(ctx, shard)
		return err
	})
	if err != nil {
		return err
	}
	before, err := ModeOf(ctx, store)
	if err != nil || !hasCurrentKeys(before.Mode) {
		return err
	}
	// A tenant gets only the short retries, so that one without a leader delays no other for long.
	part := &job{out: j.out, opts: Options{PageBytes: j.opts.PageBytes, Hold: true}}
	from, err := versions.Open(ctx, store, part.opts.reading(0))
	if err != nil {
		return err
	}
	t.Revision = from.Head().Revision
	if err := j.out.single(kindTenant, appendTenant(nil, &t)); err != nil {
		return err
	}
	err = part.keysAndLeases(ctx, from)
	if err = unlessCopied(ctx, store, before, err); err != nil {
		return cmp.Or(j.out.single(kindVoid, binary.AppendUvarint(nil, uint64(t.Shard))), err)
	}
	j.summary.Tenants.add(j.out.in.keys, j.out.in.leases)
	return nil
}

// hasCurrentKeys reports whether a tenant belongs in a backup. A fenced one has moved to another
// cluster, and would be restored as a second primary.
func hasCurrentKeys(mode wire.Mode) bool {
	return mode != wire.ModeCopying && mode != wire.ModeFenced
}

// unlessCopied returns the result of a read, unless a follower has changed its mode meanwhile.
func unlessCopied(ctx context.Context, t TenantStore, before wire.Followed, result error) error {
	if before.Mode != wire.ModePrimary {
		if after, err := ModeOf(ctx, t); err != nil || after.Epoch != before.Epoch {
			return cmp.Or(err, errModeChanged)
		}
	}
	return result
}

func (j *job) openTenant(
	ctx context.Context, shard kv.ShardID,
) (_ TenantStore, quotaBytes int64, err error) {
	isWanted := func(s kv.TenantShard) bool { return s.ID == shard }
	if !slices.ContainsFunc(j.shards, isWanted) {
		if j.shards, err = j.opts.Tenants.TenantShards(ctx, false); err != nil {
			return nil, 0, err
		}
	}
	i := slices.IndexFunc(j.shards, isWanted)
	if i < 0 {
		return nil, 0, kv.ErrTenantNotFound
	}
	tenant, err := j.opts.Tenants.Tenant(ctx, shard)
	if err != nil {
		return nil, 0, err
	}
	return tenant.(TenantStore), j.shards[i].QuotaBytes, nil
}

// ModeOf returns the mode and the revision of a tenant.
func ModeOf(ctx context.Context, t TenantStore) (state wire.Followed, err error) {
	err = versions.Retry{}.Do(ctx, func(ctx context.Context) (err error) {
		state, err = t.Follow(ctx, wire.Follow{Op: wire.FollowGet})
		return err
	})
	return state, err
}
