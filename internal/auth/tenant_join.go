package auth

import (
	"context"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// checkJoins refuses a change that gives a user another key space, which lacks the keys that it
// uses now. Its clients would take those for deleted. A tenant without a shard counts as empty.
func (k *Keeper) checkJoins(ctx context.Context, v *view, after *Tables) error {
	if len(after.Tenants) == 0 {
		return nil
	}
	for _, u := range after.Users {
		was, to := v.rights[u.Name], after.named(u.Tenant)
		if was == nil || was.home != defaultTenant || to == nil || !to.HasOwnKeys() {
			continue
		}
		for _, keys := range kv.JoinRanges(slices.Concat(was.read, was.write)) {
			switch key, err := k.keyLeftBehind(ctx, &v.tables, keys, to); {
			case err != nil:
				return fmt.Errorf("looking for the keys of user %q: %w", u.Name, err)
			case key != nil:
				return kv.Because(ErrNotAllowed, "user %q would lose its keys, such as %q: the "+
					"tenant %q does not have them. miruvor tenant create --prefix moves a user "+
					"with its keys. To leave them behind, revoke its roles first", u.Name, key,
					to.Name)
			}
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
