package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

var (
	// errNoCatalog means that the source has only keys, leases and etcd's users.
	errNoCatalog = errors.New("the source does not list its tenants")

	errNoTenants = kv.Invalid("the source has never had tenants, as if it had lost its data, so " +
		"this cluster keeps its own; restore the source, or run miruvor promote --force")
)

// fetchCatalog returns the source's catalog, with its contents. It returns errNoCatalog.
func (l link) fetchCatalog(ctx context.Context, p Poll) (*Catalog, error) {
	s := l.store
	source, ok := l.Source.(HostSource)
	if !ok || s.cfg.Host == nil || !s.sharesUsers(l.record) {
		return nil, errNoCatalog
	}
	last, began := cmp.Or(s.catalog.Load(), new(Catalog)), s.cfg.Runtime.Now()
	p.Known = last.Version
	c, err := source.Catalog(ctx, p)
	switch {
	case errors.Is(err, errors.ErrUnsupported) && s.hasTenants():
		return nil, kv.Invalid("%v, so this cluster keeps its own; --follow must lead to "+
			"a current Miruvor, without grpc-proxy", errNoCatalog)
	case errors.Is(err, errors.ErrUnsupported):
		s.catalog.Store(new(Catalog))
		return nil, errNoCatalog
	case err != nil:
		return nil, err
	}
	isCopy := func(s placement.Shard) bool { return s.Tenant.Origin != placement.Origin{} }
	switch c.Contents = cmp.Or(c.Contents, last.Contents); {
	case c.Contents == nil || c.Cluster != l.record.Cluster:
		return nil, kv.Because(kv.ErrNoLeader, "%v", errDiverged)
	case c.LastID == 0 && (c.Revision == kv.FirstRevision || !c.Users.Enabled) &&
		slices.ContainsFunc(s.shardMap().Tenants, isCopy):
		return nil, errNoTenants
	}
	if s.catalog.Store(c); p.Standby.Cluster != 0 {
		s.marks.Store(&marks{c, began})
	}
	return c, nil
}

// regularPoll describes this cluster to its source.
func (s *Store) regularPoll(r *record) Poll {
	st := s.status(r)
	return Poll{Standby: kv.Standby{
		Cluster: s.Standing().Cluster, State: st.State, LagSeconds: st.LagSeconds,
		Promotable: st.Verdict.Promotable,
	}}
}

func (r *record) origin() placement.Origin {
	return placement.Origin{Cluster: r.Cluster, Generation: r.Generation}
}

// compareCatalog polls the source, and notes the time if this cluster has the same tenants.
func (l link) compareCatalog(ctx context.Context) (*Catalog, *tenancy.Difference, error) {
	s := l.store
	m, began := s.shardMap(), s.cfg.Runtime.Now() // first, so that no older catalog replaces it
	c, err := l.fetchCatalog(ctx, s.regularPoll(l.record))
	if err != nil {
		return nil, nil, err
	}
	d := tenancy.Compare(m, &c.Export, l.record.origin())
	if d.IsEmpty() {
		s.mirroredAt.Store(&began)
	}
	return c, d, nil
}

// lookAtCatalog is compareCatalog for a node that does not mirror it. measureLag reports failures.
func (s *Store) lookAtCatalog(ctx context.Context, r *record) {
	if !r.Mode.Replays() || r.Cluster == 0 {
		return
	}
	if source, err := s.sourceFor(r); err == nil {
		_, _, _ = link{source, s, r}.compareCatalog(ctx)
	}
}

// mirrorsShares reports whether the users' shares are the source's, or may be.
func (s *Store) mirrorsShares() bool {
	c := s.catalog.Load()
	return c == nil || c.Contents != nil
}

// limitByCatalog returns the earlier of a time and the last at which no tenant was missing here.
func (s *Store) limitByCatalog(at time.Time) time.Time {
	c, mirrored := s.catalog.Load(), *cmp.Or(s.mirroredAt.Load(), new(time.Time))
	if c != nil && c.mayHaveTenants() && mirrored.Before(at) {
		return mirrored
	}
	return at
}

func (c *Catalog) mayHaveTenants() bool { return c.Contents != nil && c.Users.Enabled }

// mirrorCatalog gives this cluster the tenants and users that the source has at the call, or later.
// The tenants then copy their keys by themselves. It returns errNoCatalog and kv.ErrConflict.
func (l link) mirrorCatalog(ctx context.Context, own *ownUsers) error {
	s := l.store
	if s.cfg.Host != nil && l.record.state() == kv.Promoting {
		if err := s.cfg.Host.RefreshMap(ctx); err != nil {
			return err
		}
	}
	if len(own.Tenants) > 0 { // those of an old primary, from 0.3.0 or a backup
		listing := tenancy.Listing{Tenants: own.Tenants, Dropped: own.Dropped}
		if err := s.cfg.Host.ChangeMap(ctx, listing.Import()); err != nil {
			return err
		}
	}
	c, d, err := l.compareCatalog(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(d.Missing, l.hasMirrored) && l.record.forwards() {
		return l.keepTenants(ctx)
	}
	users, history := own.Adopt(&c.Users), interrupted
	if !d.IsEmpty() || !users.Same(&own.Tables) {
		if history, err = l.admitUsers(ctx, own, &users); err != nil {
			return err
		}
	}
	// Rights are revoked even if a tenant fails. Its users have none until it is here.
	notChanged := l.changeTenants(ctx, d, history)
	notOpened := s.openTenants(ctx)
	notStored := l.storeUsers(ctx, own, &users, c)
	return cmp.Or(notChanged, notOpened, notStored)
}

// hasMirrored reports whether a tenant has come from the source since the last copy. The others
// were given up with the keys of that time.
func (l link) hasMirrored(shard kv.ShardID) bool {
	entry := l.store.shardMap().Shard(shard)
	return entry != nil && entry.Tenant.Origin == l.record.origin()
}

func (l link) changeTenants(ctx context.Context, d *tenancy.Difference, history continuity) error {
	s, unsaved := l.store, d.Missing
	if d.IsEmpty() {
		return nil
	}
	if history != unbroken { // the source may have gone back, and deleted others with these IDs
		unsaved = slices.Concat(unsaved, d.Deleted)
	}
	for _, shard := range unsaved {
		if err := s.saveTenant(ctx, shard); err != nil {
			return err
		}
	}
	room, err := s.cfg.Host.Room(ctx)
	if err != nil {
		return err
	}
	if r, err := s.read(ctx); err != nil || !r.Mode.Replays() || r.origin() != l.record.origin() {
		return cmp.Or(err, errSuperseded)
	}
	if err := s.cfg.Host.ChangeMap(ctx, d.Apply(room)); err != nil {
		return fmt.Errorf("mirror the source's tenants: %w", err)
	}
	return nil
}

// saveTenant stops a tenant's writes, and saves its keys unless it has no whole copy.
func (s *Store) saveTenant(ctx context.Context, shard kv.ShardID) error {
	entry := s.shardMap().Shard(shard)
	if entry == nil || entry.Tenant.Lost || entry.Tenant.State.IsNew() {
		return nil
	}
	return s.inTenant(ctx, entry, func(t *Store) error {
		if _, err := t.align(ctx); err != nil {
			return err
		}
		if r, err := t.readWhole(ctx); err != nil || !r.isWhole() {
			return err
		}
		name, err := t.cfg.Save(ctx, KeepAlways)
		if err != nil {
			return fmt.Errorf("save its keys: %w", err)
		}
		t.cfg.Log.Warn("saved the keys of a tenant that does not follow the source", "file", name)
		return nil
	})
}

// openTenants routes requests to the new tenants, once these know that they follow.
func (s *Store) openTenants(ctx context.Context) error {
	ready, err := s.eachTenant(ctx, (*placement.Tenant).IsUnopened, func(t *Store) (bool, error) {
		r, err := t.align(ctx)
		return err == nil && r.Mode.Replays(), err
	})
	if len(ready) == 0 {
		return err
	}
	return cmp.Or(s.cfg.Host.ChangeMap(ctx, tenancy.Open(ready)), err)
}

// awaitClaims holds back the deletion of keys that have passed to a tenant, until that has its copy
// here. Meanwhile the default tenant has the only one. It does so too for the keys of a user that
// has joined a tenant, until the user has joined here.
func (s *session) awaitClaims(ctx context.Context, events []kv.Event) error {
	c := s.catalog.Load()
	if s.tenant != nil || c != nil && !c.mayHaveTenants() ||
		!slices.ContainsFunc(events, func(e kv.Event) bool { return e.Deleted }) {
		return nil
	}
	isOld := c == nil || c.Revision < events[len(events)-1].KV.ModRevision
	for began := s.cfg.Runtime.Now(); ; isOld = true {
		var err error
		if isOld {
			if c, err = s.link.fetchCatalog(ctx, Poll{}); errors.Is(err, errNoCatalog) {
				return nil
			}
		}
		if err != nil {
			return err
		}
		lacksJoin, err := s.lacksJoin(ctx, c, events, began)
		if err != nil || !lacksJoin && !s.lacksClaim(ctx, c, events) {
			return err
		}
		s.cfg.Runtime.Sleep(ctx, min(stepPause+s.since(began)/pollShare, pollPause))
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
}

// lacksClaim reports whether an event deletes the old copy of a tenant that has no new one here.
func (s *Store) lacksClaim(ctx context.Context, c *Catalog, events []kv.Event) bool {
	return slices.ContainsFunc(c.Tenants, func(theirs tenancy.Exported) bool {
		if theirs.Claimed == 0 || theirs.Lost ||
			!slices.ContainsFunc(events, func(e kv.Event) bool { return clears(&e, &theirs) }) {
			return false
		}
		own := tenancy.Current(s.shardMap(), theirs.Name)
		return own == nil || own.Tenant.ID != theirs.ID || !s.hasWhole(ctx, own)
	})
}

func clears(e *kv.Event, t *tenancy.Exported) bool {
	return e.Deleted && e.KV.ModRevision > t.Claimed && bytes.HasPrefix(e.KV.Key, t.Prefix)
}

// checkRoute returns kv.ErrRerouted for a transaction whose keys have passed to a tenant while it
// was held.
func (s *Store) checkRoute(ctx context.Context, req *kv.TxnRequest) error {
	m, routed := s.shardMap(), kv.RouteOf(ctx)
	if routed < m.System.Catalog && tenancy.ChangesOf(m, kv.DefaultTenant).RerouteTxn(routed, req) {
		return kv.ErrRerouted
	}
	return nil
}
