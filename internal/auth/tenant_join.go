package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// join is the passage of a user from the default tenant to one with a key space of its own.
type join struct {
	user string
	// keys are the ranges that the user may use until then. There is at least one.
	keys []kv.Range
	to   *Tenant
}

// joins returns those that a change makes.
func joins(v *view, after *Tables) (all []join) {
	for _, u := range after.Users {
		was, to := v.rights[u.Name], after.named(u.Tenant)
		if was != nil && was.home == defaultTenant && to != nil && to.HasOwnKeys() &&
			len(was.read)+len(was.write) > 0 {
			all = append(all, join{u.Name, kv.JoinRanges(slices.Concat(was.read, was.write)), to})
		}
	}
	return all
}

// checkJoins refuses a change that gives a user a tenant which lacks the keys that it uses now. Its
// clients would take those for deleted. A tenant without a shard counts as empty.
func (k *Keeper) checkJoins(ctx context.Context, v *view, after *Tables) error {
	for _, j := range joins(v, after) {
		for _, keys := range j.keys {
			switch key, err := k.keyLeftBehind(ctx, &v.tables, keys, j.to); {
			case err != nil:
				return fmt.Errorf("looking for the keys of user %q: %w", j.user, err)
			case key != nil:
				return kv.Because(ErrNotAllowed, "user %q would lose its keys, such as %q: the "+
					"tenant %q does not have them. miruvor tenant create --prefix moves a user "+
					"with its keys. To leave them behind, revoke its roles first", j.user, key,
					j.to.Name)
			}
		}
	}
	return nil
}

// joinMargin is more revisions than the default tenant makes until all nodes know of a join.
const joinMargin = 10_000_000

// prepareJoins is checkJoins, and raises the revision of a tenant that was never written above that
// of the default tenant. Otherwise a watch that resumes at its last revision would hear nothing.
func (k *Keeper) prepareJoins(ctx context.Context, v *view, after *Tables) error {
	if err := k.checkJoins(ctx, v, after); err != nil {
		return err
	}
	for _, j := range joins(v, after) {
		old, errOld := k.tenants.FirstKey(ctx, kv.DefaultTenant)
		now, errNow := k.tenants.FirstKey(ctx, j.to.Shard)
		store, err := k.host.Tenant(ctx, j.to.Shard)
		if err = cmp.Or(errOld, errNow, err); err != nil {
			return err
		}
		if now.Revision > kv.FirstRevision || old.Revision == kv.FirstRevision {
			continue
		}
		_, err = store.BumpRevision(ctx, old.Revision+joinMargin)
		if err != nil && !errors.Is(err, kv.ErrInvalid) { // a follower has its source's revisions
			return err
		}
	}
	return nil
}

// keyLeftBehind returns the first key that a range has in the default tenant, or in one with a
// prefix, if the tenant to lacks it. Otherwise it returns nil.
func (k *Keeper) keyLeftBehind(
	ctx context.Context, t *Tables, keys kv.Range, to *Tenant,
) ([]byte, error) {
	for _, from := range slices.Concat([]Tenant{*defaultTenant}, t.Tenants) {
		if from.HasOwnKeys() || !keys.Overlaps(kv.PrefixRange(from.Prefix)) {
			continue
		}
		key, err := k.firstKey(ctx, from.Shard, keys)
		if err != nil || key != nil && to.Shard == 0 {
			return key, err
		}
		if key == nil {
			continue
		}
		if found, err := k.firstKey(ctx, to.Shard, kv.PointRange(key)); found == nil {
			return key, err
		}
	}
	return nil, nil
}

// firstKey returns the first key of a range in a tenant, or nil.
func (k *Keeper) firstKey(ctx context.Context, tenant kv.ShardID, keys kv.Range) ([]byte, error) {
	store, err := k.host.Tenant(ctx, tenant)
	if err != nil {
		return nil, err
	}
	resp, err := store.Range(ctx, kv.RangeRequest{Range: keys, Limit: 1, KeysOnly: true})
	if len(resp.KVs) == 0 {
		return nil, err
	}
	return resp.KVs[0].Key, err
}
