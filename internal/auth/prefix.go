package auth

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// prefixChange adds to a change of users and roles what follows for tenants with prefixes.
type prefixChange struct {
	*Keeper
	// created has the shards that it has created, by name, for the next try after a conflict.
	created map[string]kv.ShardID
}

// complete lets each user whose permissions have changed join the tenant that has all their keys,
// which may be new. A tenant that has lost its last user begins to hand its prefix back.
func (p *prefixChange) complete(ctx context.Context, before *view, t Tables) (_ Tables, err error) {
	if !t.Enabled || !p.usesPrefixes(before) {
		return t, nil
	}
	revision := t.Revision
	for _, u := range t.Users {
		now, old := rightsOf(&t, &u), before.rights[u.Name]
		same := before.tables.Enabled && old != nil && now.include(old) && old.include(now)
		if same || now.root || now.home == nil || now.home.hasOwnKeys() {
			continue
		}
		if t, err = p.place(ctx, t, &u, now); err != nil {
			return t, err
		}
	}
	for _, old := range before.tables.Users {
		if u, _ := t.User(old.Name); u.Tenant != old.Tenant {
			t, _ = handBack(old.Tenant)(t) // its only error is errUnchanged
		}
	}
	t.Revision = revision
	return t, nil
}

func (k *Keeper) usesPrefixes(v *view) bool {
	return k.host != nil && (k.policy.PrefixTenants || v != nil && len(v.routes.prefixes) > 0)
}

// span returns the smallest range with all keys that the user may read or write, if there are any.
func (r *rights) span() (kv.Range, bool) {
	all := kv.JoinRanges(slices.Concat(r.read, r.write))
	if len(all) == 0 {
		return kv.Range{}, false
	}
	return kv.Range{Start: all[0].Start, End: all[len(all)-1].End}, true
}

// place finds or creates the tenant for a user's permissions, if they allow one.
func (p *prefixChange) place(ctx context.Context, t Tables, u *User, r *rights) (Tables, error) {
	keys, hasKeys := r.span()
	first, second := newRoutes(&t).owners(keys)
	isPrefix := bytes.Equal(keys.End, kv.PrefixRange(keys.Start).End)
	switch {
	case !hasKeys || first != second:
		return t, nil
	case first != defaultTenant:
		return t.withUserIn(u.Name, first.Name), nil
	case !p.policy.PrefixTenants || !isPrefix || !r.mayRead(keys) || !r.mayWrite(keys):
		return t, nil
	}
	switch resp, err := p.firstKey(ctx, kv.DefaultTenant, keys.Start); {
	case err != nil:
		return t, err
	case len(resp.KVs) > 0:
		p.logPrefixKept(keys.Start)
		return t, nil
	}
	return p.takeOver(ctx, t, keys)
}

func (k *Keeper) logPrefixKept(prefix []byte) {
	k.log.Warn("a prefix has keys, so it stays with its tenant", "prefix", string(prefix))
}

// takeOver adds a tenant for a prefix, with the users who have permissions only there.
func (p *prefixChange) takeOver(
	ctx context.Context, t Tables, keys kv.Range,
) (_ Tables, err error) {
	name := t.nameFor(keys.Start)
	var leftovers []kv.ShardID
	shard, known := p.created[name]
	if !known {
		if shard, leftovers, err = p.shardFor(ctx, &t, &NewTenant{Name: name}); err != nil {
			return t, err
		}
		p.created[name] = shard
	}
	for _, u := range t.Users {
		r := rightsOf(&t, &u)
		if own, hasKeys := r.span(); hasKeys && !r.root && keys.ContainsRange(own) {
			t = t.withUserIn(u.Name, name)
		}
	}
	tenant := Tenant{
		Name: name, Shard: shard, Prefix: keys.Start, Handover: Handover{ID: rand.Text()},
	}
	return All(addTenant(tenant), DropShards(leftovers...))(t)
}

// nameFor returns the name for the tenant of a prefix: a for /a/, and a-b for /a/b/.
func (t *Tables) nameFor(prefix []byte) string {
	name := string(bytes.ReplaceAll(bytes.Trim(prefix, "/"), []byte("/"), []byte("-")))
	if CheckTenantName(name) != nil || t.named(name) != nil {
		return fmt.Sprintf("prefix-%.6x", sha256.Sum256(prefix))
	}
	return name
}

// end deletes the shards that were created in vain.
func (p *prefixChange) end(ctx context.Context) {
	if len(p.created) == 0 {
		return
	}
	shards := slices.Collect(maps.Values(p.created))
	if shards = slices.DeleteFunc(shards, p.known.Load().tables.usesShard); len(shards) > 0 {
		p.discard(ctx, shards...)
	}
}

// handBack begins to return a prefix to the default tenant, if its tenant has no users.
func handBack(name string) Change {
	return func(t Tables) (Tables, error) {
		if e := t.named(name); e == nil || len(e.Prefix) == 0 || e.inHandover() ||
			t.hasUsers(name) {
			return t, errUnchanged
		}
		return ChangeTenant(name, func(e *Tenant) error {
			e.Handover = Handover{ID: rand.Text(), Back: true}
			return nil
		})(t)
	}
}

// endHandover passes a prefix on if its old tenant has no keys there, and else leaves it.
func endHandover(begun *Tenant, isEmpty bool) Change {
	return func(t Tables) (Tables, error) {
		switch now, back := t.named(begun.Name), begun.Handover.Back; {
		case now == nil || now.Shard != begun.Shard || now.Handover != begun.Handover:
			return t, errUnchanged
		case begun.Handover.Restore:
		case !back && !isEmpty, isEmpty && !t.hasUsers(begun.Name):
			return removeTenant(begun.Name, "")(t)
		}
		return ChangeTenant(begun.Name, func(e *Tenant) error {
			e.Handover = Handover{}
			return nil
		})(t)
	}
}

// afterDelete removes a tenant with a prefix that has lost its users before its keys.
func (k *Keeper) afterDelete(ctx context.Context, t *Tenant) {
	if k.known.Load().tables.hasUsers(t.Name) {
		return
	}
	resp, err := k.firstKey(ctx, t.Shard, nil)
	if err == nil && len(resp.KVs) == 0 {
		err = k.change(AsNode(ctx), handBack(t.Name), nil)
	}
	if err != nil {
		k.log.Warn("a tenant without users may be left", "tenant", t.Name, "err", err)
	}
}

// confirmPuts is called after a transaction during which the view has changed or expired. A
// handover may have found no keys before it took effect. Then it must not be acknowledged.
func (k *Keeper) confirmPuts(ctx context.Context, in *Tenant, req *kv.TxnRequest) error {
	// A handover that a fresh view lacks has yet to look for keys.
	if v := k.known.Load(); v.isFresh() {
		if hidden, err := v.routes.hiddenPuts(in, req); err == nil && len(hidden) == 0 {
			return nil
		}
	}
	var hidden kv.TxnRequest
	err := untilHandedOver(ctx, func() error {
		v, err := k.newest(ctx)
		if err == nil {
			hidden.Success, err = v.routes.hiddenPuts(in, req)
		}
		return err
	})
	if err == nil && len(hidden.Success) > 0 {
		if in == defaultTenant {
			_, err = k.host.Txn(ctx, hidden)
		}
		err = errors.Join(errTenantChanged, err)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", kv.ErrUncertain, err)
	}
	return nil
}

// hiddenPuts returns a delete for each put whose key has left a tenant, or errHandover.
func (r *routes) hiddenPuts(in *Tenant, req *kv.TxnRequest) (deletes []kv.Op, err error) {
	err = target{txn: req}.each(func(key kv.Range, put *kv.PutRequest) error {
		switch now, _ := r.owners(key); {
		case put != nil && now.inHandover():
			return errHandover
		case put != nil && now.Shard != in.Shard:
			deletes = append(deletes, kv.Op{Delete: &kv.DeleteRequest{Range: key}})
		}
		return nil
	})
	return deletes, err
}
