package auth

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// changeTries limits the attempts at a change that conflicts with others.
	changeTries = 100
	// After a conflict, a change pauses for about as long as its tries took, up to changePauseMax.
	changePauseMax = 100 * time.Millisecond
)

// Change changes the users and roles; the caller needs the role root. It returns from a
// revocation only once no node grants the permission.
func (k *Keeper) Change(ctx context.Context, c Change) error {
	ctx, a := k.audit(ctx, "ChangeUsers")
	return a.end(k.change(ctx, c, a.auditEntry))
}

func (k *Keeper) change(ctx context.Context, c Change, a *auditEntry) error {
	var repeated []kv.ShardID
	made, err := k.commit(ctx, func(v *view) (Tables, error) {
		if err := k.requireRoot(ctx, "change users and roles"); err != nil {
			return Tables{}, err
		}
		// Tenants that were restored without users can't be read until authentication is enabled.
		needsUsers := !v.tables.Enabled && len(v.tables.Tenants) > 0
		if k.policy.ReadOnly && !needsUsers && !originOf(ctx).IsNode {
			return Tables{}, kv.ErrReadOnly
		}
		repeated = k.repeatedIn(c) // first, since c may keep the results of its last call
		after, err := c(v.tables)
		if err == nil && v.tables.Enabled && !after.Enabled && tenancy.HasJobs(v.shards) {
			err = kv.Invalid("authentication can't be disabled while a tenant is being created")
		}
		after = after.placed(v.catalog)
		if err == nil && k.host != nil {
			after.noteRevoked(v)
			limitUsers(&v.tables, &after)
		}
		return after, err
	})
	v := made.before
	if made.after != nil {
		a.changed(&v.tables, made.after)
	}
	switch {
	case errors.Is(err, errUnchanged) && (!v.tables.Enabled || k.hasOnlyView(ctx)):
		return nil
	case errors.Is(err, errUnchanged):
		// Another caller may have made the same change just now.
		again := revocation{v.version, v.since, len(v.tables.Tenants) > 0, repeated}
		return k.awaitViews(ctx, again)
	case err != nil:
		return err
	}
	done := time.Now()
	_, err = k.fetch(ctx, k.fetches.Load())
	narrows, tenants := narrowing(&v.tables, made.after)
	if (narrows || len(repeated) > 0) && (err != nil || !k.hasOnlyView(ctx)) {
		hasTenants := len(v.tables.Tenants)+len(made.after.Tenants) > 0
		r := revocation{made.version, done, hasTenants, append(tenants, repeated...)}
		if err := k.awaitViews(ctx, r); err != nil {
			return err
		}
	}
	k.hurry(ctx, k.latest().changedPrefixes(v))
	return nil
}

// replacement is the outcome of commit. after is nil unless it was written, or may have been.
type replacement struct {
	before  *view
	after   *Tables
	version uint64
}

// commit replaces the newest tables by what next makes of them. After a conflict it waits for its
// turn on this node: otherwise n changes at once would write the record up to n²/2 times.
func (k *Keeper) commit(
	ctx context.Context, next func(*view) (Tables, error),
) (replacement, error) {
	made, again, err := k.tryCommit(ctx, k.guess(), next)
	if !again {
		return made, err
	}
	select {
	case k.retrying <- struct{}{}:
		defer func() { <-k.retrying }()
	case <-ctx.Done():
		return made, fmt.Errorf("%w: %w", kv.ErrTimeout, ctx.Err())
	}
	for try := range changeTries {
		began := time.Now()
		if made, again, err = k.tryCommit(ctx, nil, next); !again {
			return made, err
		}
		// Back off with jitter, or the same nodes would conflict again.
		select {
		case <-time.After(rand.N(min(1+time.Since(began)*time.Duration(1+try), changePauseMax))):
		case <-ctx.Done():
			return made, fmt.Errorf("%w: %w", kv.ErrTimeout, ctx.Err())
		}
	}
	return made, fmt.Errorf("%w: others change the users and roles all the time", kv.ErrConflict)
}

// tryCommit is one attempt of commit. again is true if another change came first.
func (k *Keeper) tryCommit(
	ctx context.Context, guess *view, next func(*view) (Tables, error),
) (made replacement, again bool, err error) {
	before, after, err := k.prepare(ctx, guess, next)
	if made.before = before; err != nil {
		return made, false, err
	}
	if k.host != nil {
		if before, err = k.prepareJoins(ctx, before, &after); err != nil {
			return made, errors.Is(err, kv.ErrConflict), err
		}
	}
	made.version, err = k.replace(ctx, before, after)
	if again = errors.Is(err, kv.ErrConflict); !again {
		made.after = &after
	}
	return made, again, err
}

// guess returns a view to change without reading the tables first, or nil. If it is outdated, the
// write has a conflict. That risk pays only at a distance, and an old catalog would go unseen.
func (k *Keeper) guess() *view {
	if v := k.known.Load(); k.policy.Timers.IsDistant() && v.isFresh() && !k.HasTenants() {
		return v
	}
	return nil
}

// prepare returns a view, and what next makes of it. guess may be nil. Only an error for the newest
// view counts, since no write follows that would show a conflict.
func (k *Keeper) prepare(
	ctx context.Context, guess *view, next func(*view) (Tables, error),
) (before *view, after Tables, err error) {
	if guess != nil {
		if after, err = next(guess); err == nil {
			return guess, after, nil
		}
	}
	if before, err = k.newest(ctx); err == nil && k.shardMap().System.LastTenant != 0 {
		err = k.host.RefreshMap(ctx)
		before = k.latest()
	}
	if err == nil {
		after, err = next(before)
	}
	return before, after, err
}

// replace writes the tables, and returns their version.
func (k *Keeper) replace(ctx context.Context, before *view, after Tables) (uint64, error) {
	after.notePasswords(&before.tables)
	version, err := k.store(ctx, before, &after)
	if err == nil {
		k.log.Info("users and roles changed", "revision", after.Revision, "enabled", after.Enabled)
	}
	return version, err
}

// Member is implemented by a kv.RecordStore that knows its cluster.
type Member interface {
	// IsAlone reports whether the cluster has no other node now. In doubt it has one.
	IsAlone(ctx context.Context) bool
}

// hasOnlyView reports whether no other node caches the users and roles.
func (k *Keeper) hasOnlyView(ctx context.Context) bool {
	m, ok := k.records.(Member)
	return ok && m.IsAlone(ctx)
}
