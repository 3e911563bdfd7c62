package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// A standby gets the users, the default tenant and each other tenant by separate streams. This file
// orders them for a user that joins a tenant at the source: first the tenant's keys, then the join,
// and then the deletion of the keys left behind. So the user finds its keys at every step, also
// after a forced promotion.

// hasOwnKeys reports whether the source serves a tenant, and that has a key space of its own.
func (c *Catalog) hasOwnKeys(tenant string) bool {
	return tenant != "" && slices.ContainsFunc(c.Tenants, func(t tenancy.Exported) bool {
		return t.Name == tenant && len(t.Prefix) == 0 && !t.Lost
	})
}

// joiners returns the users that the source has in a tenant with a key space of its own, and that
// have not joined it here. A user without roles has no keys in the default tenant, and is left out.
func (c *Catalog) joiners(own *auth.Tables) (users []auth.User) {
	for _, u := range c.Users.Users {
		old, _ := own.User(u.Name)
		isOutside := old.Tenant == "" && len(old.Roles) > 0 || old.Tenant == auth.DeletedTenant
		if isOutside && c.hasOwnKeys(u.Tenant) {
			users = append(users, u)
		}
	}
	return users
}

// storeUsers stores the users of the catalog c. A join waits until its tenant has caught up with
// the source, if need be for a later poll. All other changes are stored first.
func (l link) storeUsers(ctx context.Context, own *ownUsers, next *auth.Tables, c *Catalog) error {
	waiting := c.joiners(&own.Tables)
	if len(waiting) == 0 {
		return own.store(ctx, next)
	}
	if !l.record.forwards() { // the new copy may lack their keys, so they keep no rights there
		return own.store(ctx, next.WithoutJoins(waiting, new(auth.Tables)))
	}
	if err := own.store(ctx, next.WithoutJoins(waiting, &own.Tables)); err != nil {
		return err
	}
	isJoined := func(e *placement.Tenant) bool {
		return e.State.IsCurrent() &&
			slices.ContainsFunc(waiting, func(u auth.User) bool { return u.TenantID == e.ID })
	}
	ready, behind := l.store.eachTenant(ctx, isJoined, func(t *Store) (bool, error) {
		err := t.catchUpWhole(ctx)
		return err == nil, err
	})
	if err := l.confirm(ctx, nil); err != nil { // once promoted, the user writes where it is
		return err
	}
	for _, shard := range ready {
		if entry := l.store.shardMap().Shard(shard); entry != nil {
			isItsUser := func(u auth.User) bool { return u.TenantID == entry.Tenant.ID }
			waiting = slices.DeleteFunc(waiting, isItsUser)
			l.store.joinedAt.Store(new(l.store.cfg.Runtime.Now()))
		}
	}
	err := own.store(ctx, next.WithoutJoins(waiting, &own.Tables))
	if err == nil && l.record.state() == kv.Promoting { // no later poll would bring the join
		return behind
	}
	return err
}

// hasLeft reports whether the source has a tenant for the user of a request to the default tenant.
// The source refuses such a request for good, so it has to be routed again.
func (s *Store) hasLeft(ctx context.Context) bool {
	c := s.catalog.Load()
	if c == nil || c.Contents == nil {
		return false
	}
	u, _ := c.Users.User(auth.Behalf(ctx))
	return c.hasOwnKeys(u.Tenant)
}

// catchUpWhole returns once a tenant has all that its source had at the call.
func (s *Store) catchUpWhole(ctx context.Context) error {
	r, err := s.align(ctx)
	if err != nil {
		return err
	}
	l, err := s.linkWhole(ctx, r)
	if err != nil {
		return err
	}
	_, err = l.catchUp(ctx, 0)
	return l.confirm(ctx, err) // the skip of a forced promotion ends the wait too
}

// lacksJoin reports whether an event deletes a key that a user has left behind at the source, but
// may still read here. The catalog c is newer than the events, which have waited since began.
func (s *session) lacksJoin(
	ctx context.Context, c *Catalog, events []kv.Event, began time.Time,
) (bool, error) {
	if c.Contents == s.joined || len(c.Tenants) == 0 {
		return false, nil
	}
	own, err := s.readUsers(ctx)
	if err != nil {
		return false, err
	}
	if at := s.joinedAt.Load(); at != nil && s.since(*at) < pollPause {
		return true, nil // the other nodes have yet to read the users
	}
	waiting := c.joiners(&own.Tables)
	if len(waiting) == 0 {
		s.joined = c.Contents
	}
	for _, u := range waiting {
		mayRead := own.ReaderOf(u.Name)
		hides := func(e kv.Event) bool { return e.Deleted && mayRead(e.KV.Key) }
		if slices.ContainsFunc(events, hides) {
			s.reportJoin(&u, began)
			return true, nil
		}
	}
	return false, nil
}

// awaitJoins holds a start-over back until the users have joined their tenants here, since its
// snapshot may lack the keys that they have left behind. mirrorUsers stores the joins meanwhile.
// That takes no users from another history, so for those storeUsers has to hold the joins back.
func (s *session) awaitJoins(ctx context.Context, head Head, cause error) error {
	r := s.link.record
	if errors.Is(cause, errDiverged) || !r.forwards() || head.Cluster != r.Cluster {
		return nil
	}
	for began := s.cfg.Runtime.Now(); ; {
		c, err := s.link.fetchCatalog(ctx, Poll{})
		if errors.Is(err, errNoCatalog) {
			return nil
		}
		if err != nil {
			return err
		}
		own, err := s.readUsers(ctx)
		if err != nil {
			return err
		}
		waiting := c.joiners(&own.Tables)
		if len(waiting) == 0 || own.areUndoneIn(&c.Users) || own.areOpenedBy(&c.Users) {
			return nil
		}
		s.reportJoin(&waiting[0], began)
		_, epoch := s.Mode()
		if epoch > r.Epoch || !s.leads() || !s.cfg.Runtime.Sleep(ctx, pollPause) {
			return errSuperseded
		}
	}
}

// reportJoin tells the status for which join the replay waits, once that has taken long.
func (s *session) reportJoin(u *auth.User, began time.Time) {
	if s.since(began) > stallMax {
		s.report(taskReplay, fmt.Errorf("the replay waits for the tenant %s to catch up, since "+
			"user %q has joined it and would lose its keys; see miruvor tenant show %[1]s",
			u.Tenant, u.Name))
	}
}
