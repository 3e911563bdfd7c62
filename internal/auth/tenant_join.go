package auth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// join is the passage of a user from the default tenant to one with a key space of its own.
type join struct {
	user string
	// keys are the ranges that the user may use until then. There is at least one.
	keys []kv.Range
	to   *Tenant
}

// joins returns those that a change makes. A user that has never had permissions has no keys, and
// makes none. One that has lost them is refused, since nothing tells which keys are its own.
func joins(v *view, after *Tables) (all []join, _ error) {
	for _, i := range after.affectedUsers(&v.tables) {
		u := &after.Users[i]
		was, to := v.rights(u.Name), after.named(u.Tenant)
		switch {
		case was == nil || was.home != defaultTenant || to == nil || !to.HasOwnKeys():
		case len(was.read)+len(was.write) > 0:
			all = append(all, join{u.Name, kv.JoinRanges(slices.Concat(was.read, was.write)), to})
		case u.Revoked:
			return nil, kv.Because(ErrNotAllowed, "user %q has lost its permissions, so its keys "+
				"can't be compared with those of the tenant %q. Give it a role for its keys "+
				"first, or give the clients a new user", u.Name, to.Name)
		}
	}
	return all, nil
}

// noteRevoked marks the users of the default tenant who lose their last permission in a change.
func (t *Tables) noteRevoked(v *view) {
	hasAny := func(r *rights) bool { return r != nil && (r.root || len(r.read)+len(r.write) > 0) }
	for _, i := range t.affectedUsers(&v.tables) {
		u := t.Users[i]
		if u.Tenant == "" && hasAny(v.rights(u.Name)) && !hasAny(rightsOf(t, &u)) {
			u.Revoked = true
			t.Users = replaced(t.Users, i, u)
		}
	}
}

// joinMargin is more revisions than a tenant makes until all nodes know of a join.
const joinMargin = 10_000_000

// prepareJoins checks each join, and raises the tenant's revision above those that the user has
// seen. Otherwise a watch that resumes at its last revision would hear nothing. The history stays,
// since the tenant may have other users. It returns the view that the change has to replace.
func (k *Keeper) prepareJoins(ctx context.Context, v *view, after *Tables) (*view, error) {
	if !hasNewcomers(&v.tables, after) {
		return v, nil
	}
	if err := k.checkOwnsCatalog(); err != nil { // a standby can't pass a join to its source
		return v, err
	}
	all, err := k.checkJoins(ctx, v, after)
	if err != nil || len(all) == 0 {
		return v, err
	}
	var users []string
	for _, c := range all {
		users = append(users, c.user)
		if c.skipTo == 0 {
			continue
		}
		if _, err = c.to.BumpRevision(ctx, c.skipTo); err != nil {
			return v, fmt.Errorf("user %q would go back in revisions: %w", c.user, err)
		}
	}
	return k.hold(ctx, v, users, func(ctx context.Context) error {
		for _, c := range all {
			for _, read := range c.read {
				switch same, err := read.isUnchanged(ctx); {
				case err != nil:
					return err
				case !same:
					return c.refusal("would lose what it has written during the comparison")
				}
			}
		}
		return k.checkOwnsCatalog() // a standby may have taken over meanwhile
	})
}

// hasNewcomers reports whether a change gives a user to a tenant with a key space of its own.
func hasNewcomers(before, after *Tables) bool {
	if len(after.Tenants) == 0 {
		return false
	}
	return slices.ContainsFunc(after.changedUsers(before), func(i int) bool {
		u := &after.Users[i]
		old, _ := before.User(u.Name)
		to := after.named(u.Tenant)
		return old.Tenant != u.Tenant && to != nil && to.HasOwnKeys()
	})
}

// checkJoins refuses a change that would change the keys of a user without an event.
func (k *Keeper) checkJoins(ctx context.Context, v *view, after *Tables) ([]*comparison, error) {
	all, err := joins(v, after)
	if len(all) > 0 { // a node of the previous release would not hold the user's writes
		err = feature.Joins.Check(k.host.Level())
	}
	compared := make([]*comparison, len(all))
	for i := 0; i < len(all) && err == nil; i++ {
		if compared[i], err = k.checkJoin(ctx, &v.tables, &all[i]); err == nil {
			err = k.planSkip(ctx, compared[i])
		}
	}
	return compared, err
}

// planSkip sets c.skipTo, unless the tenant is far enough ahead of the user. Compaction by count
// takes skipped revisions for history, so with it planSkip refuses a tenant that has a history.
func (k *Keeper) planSkip(ctx context.Context, c *comparison) error {
	if c.to == nil || c.seen <= kv.FirstRevision {
		return nil
	}
	current, err := c.to.BumpRevision(ctx, kv.FirstRevision) // it skips nothing
	switch {
	case errors.Is(err, kv.ErrInvalid) && c.had == 0:
		return nil // the tenant follows a source, and a user without keys comes from there
	case err != nil:
		return fmt.Errorf("user %q would go back in revisions: %w", c.user, err)
	case current >= c.seen+joinMargin:
		return nil
	}
	c.skipTo = c.seen + 2*joinMargin // so the next users need no skip
	if !k.policy.CompactsByCount || current == kv.FirstRevision {
		return nil
	}
	_, err = c.to.Range(ctx, kv.RangeRequest{Revision: current - 1, Limit: 1, KeysOnly: true})
	if errors.Is(err, kv.ErrCompacted) {
		return nil
	}
	return cmp.Or(err, kv.Because(ErrNotAllowed, "the tenant %q has to skip revisions for user "+
		"%q, and auto-compaction-mode revision would then delete all its history. Give the "+
		"clients a new user, which joins before it gets roles; or compact by age; or give the "+
		"history up, while nobody writes: miruvor compact %d --tenant %[1]s",
		c.join.to.Name, c.user, int64(current)))
}

// checkJoin refuses a tenant that lacks a key of the user. If the user has keys, it also refuses
// one with other values or more keys, unless a compaction makes the user's watchers list again.
func (k *Keeper) checkJoin(ctx context.Context, t *Tables, j *join) (*comparison, error) {
	c, err := k.compare(ctx, t, j)
	switch {
	case err != nil:
		return nil, fmt.Errorf("comparing the keys of user %q: %w", j.user, err)
	case c.missing != nil:
		return nil, j.refusal("would lose its keys, such as %q", c.missing)
	case c.leased != nil:
		return nil, j.refusal("would find %q without its lease", c.leased)
	case c.had == 0 || c.changed == nil && c.has <= c.had:
		return c, nil
	}
	_, err = c.to.Range(ctx, kv.RangeRequest{Revision: c.seen + 1, Limit: 1, KeysOnly: true})
	switch {
	case errors.Is(err, kv.ErrCompacted):
		return c, nil
	case err != nil && !errors.Is(err, kv.ErrFutureRevision):
		return nil, err
	case c.changed != nil:
		return nil, j.refusal("would find another value of %q", c.changed)
	}
	return nil, j.refusal("would find %d keys in place of its %d", c.has, c.had)
}

// refusal adds the remedy to what the user would notice.
func (j *join) refusal(format string, args ...any) error {
	remedy := "Otherwise stop its clients, and give the tenant an exact copy of its keys"
	prefix := j.keys[0].Start
	if j.to.Shard == 0 && len(j.keys) == 1 && len(prefix) > 0 &&
		bytes.Equal(j.keys[0].End, kv.PrefixRange(prefix).End) {
		remedy = fmt.Sprintf("To move it with its keys, leave out --for: miruvor tenant create %s "+
			"--prefix %q", j.to.Name, prefix)
	}
	return kv.Because(ErrNotAllowed, "in the tenant %q, user %q %s. If the tenant's keys are the "+
		"right ones, give the clients a new user, which joins before it gets roles. %s",
		j.to.Name, j.user, fmt.Sprintf(format, args...), remedy)
}

// comparison says how a tenant differs from what a user finds until it joins.
type comparison struct {
	*join
	// to is nil if the tenant has no shard yet, and then counts as empty.
	to kv.Store
	// seen is the highest revision that the user can have seen.
	seen kv.Revision
	// skipTo is the revision to which the tenant has to skip, or 0.
	skipTo kv.Revision
	// had counts the user's keys, and has those of the tenant in the same ranges.
	had, has int64
	// missing, changed and leased are examples, or nil. A leased key has another lease in the
	// tenant. The comparison ends at a missing key.
	missing, changed, leased []byte
	read                     []readRange
}

// readRange is a range of a store, which had count keys from the revision since on.
type readRange struct {
	store kv.Store
	keys  kv.Range
	since kv.Revision
	count int64
}

func (r *readRange) isUnchanged(ctx context.Context) (bool, error) {
	start, end := r.keys.Start, r.keys.End
	if len(start) == 0 {
		start = []byte{0}
	}
	if len(end) == 0 {
		end = []byte{0}
	}
	resp, err := r.store.Txn(ctx, kv.TxnRequest{
		Compares: []kv.Compare{{
			Key: start, RangeEnd: end, Target: kv.CompareMod, Relation: kv.Less,
			Number: int64(r.since) + 1,
		}},
		Success: []kv.Op{{Range: &kv.RangeRequest{Range: r.keys, CountOnly: true}}},
	})
	return err == nil && resp.Succeeded && resp.Results[0].Range.Count == r.count, err
}

// compare reads the user's keys in the default tenant, and in those with a prefix.
func (k *Keeper) compare(ctx context.Context, t *Tables, j *join) (c *comparison, err error) {
	c = &comparison{join: j}
	if j.to.Shard != 0 {
		if c.to, err = k.host.Tenant(ctx, j.to.Shard); err != nil {
			return nil, err
		}
	}
	for _, keys := range j.keys {
		for _, from := range slices.Concat([]Tenant{*defaultTenant}, t.Tenants) {
			if from.HasOwnKeys() || !keys.Overlaps(kv.PrefixRange(from.Prefix)) {
				continue
			}
			store, err := k.host.Tenant(ctx, from.Shard)
			if err == nil {
				err = c.add(ctx, store, keys)
			}
			if err != nil || c.missing != nil {
				return c, err
			}
		}
		if c.to != nil {
			resp, err := c.to.Range(ctx, kv.RangeRequest{Range: keys, CountOnly: true})
			if err != nil {
				return nil, err
			}
			c.has += resp.Count
		}
	}
	return c, nil
}

// add looks in the tenant for each key that a store has in a range.
func (c *comparison) add(ctx context.Context, store kv.Store, keys kv.Range) error {
	from, to := cursorOf(store, keys), cursorOf(c.to, keys)
	for read := (readRange{store: store, keys: keys}); ; read.count++ {
		old, err := from.Next(ctx)
		c.seen, read.since = max(c.seen, from.Revision), cmp.Or(read.since, from.Revision)
		if old == nil {
			c.read = append(c.read, read)
			return err
		}
		c.had++
		now, err := to.Next(ctx)
		for now != nil && bytes.Compare(now.Key, old.Key) < 0 {
			now, err = to.Next(ctx)
		}
		if now == nil || !bytes.Equal(now.Key, old.Key) {
			c.missing = old.Key
			return err
		}
		if !bytes.Equal(now.Value, old.Value) {
			c.changed = old.Key
		}
		if now.Lease != old.Lease && old.Lease != 0 {
			c.leased = old.Key
		}
	}
}

// cursorOf reads a range of a store. A nil store has no keys.
func cursorOf(store kv.Store, keys kv.Range) *versions.Cursor {
	return &versions.Cursor{
		Request: kv.RangeRequest{Range: keys, Limit: 1000, BytesMax: 1 << 20},
		Read: func(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
			if store == nil {
				return kv.RangeResponse{}, nil
			}
			return store.Range(ctx, req)
		},
	}
}
