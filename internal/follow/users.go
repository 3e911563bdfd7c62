package follow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// ownUsers are this cluster's users and roles. They have the source's revision only if they have
// its passwords too.
type ownUsers struct {
	auth.Tables
	records kv.RecordStore
	version uint64
	// checksum is that of the record as it was read. A restored cluster uses its versions again.
	checksum uint32
}

func (s *Store) readUsers(ctx context.Context) (*ownUsers, error) {
	r, err := s.Record(ctx, kv.RecordAuth, 0)
	if err != nil {
		return nil, err
	}
	tables, err := auth.ParseTables(r)
	return &ownUsers{tables, s.Node, r.Version, crc32.ChecksumIEEE(r.Data)}, err
}

// replace stores the source's tables. It returns kv.ErrConflict if u is no longer current.
func (u *ownUsers) replace(ctx context.Context, source *auth.Tables) error {
	next := u.Mirror(source)
	return u.store(ctx, &next)
}

func (u *ownUsers) store(ctx context.Context, next *auth.Tables) error {
	if next.Same(&u.Tables) {
		return nil
	}
	data, err := json.Marshal(next)
	if err == nil {
		u.Tables = *next
		u.version, err = u.records.ReplaceRecord(ctx, kv.RecordAuth, u.version, data)
	}
	return err
}

// copyUsers mirrors the source's users and roles, with its catalog if it has one. Otherwise only a
// snapshot has their passwords, so the permissions come first.
func (l link) copyUsers(ctx context.Context, check usersCheck) error {
	if !l.store.sharesUsers(l.record) {
		return nil
	}
	own, err := l.store.readUsers(ctx)
	if err != nil {
		return err
	}
	if err := l.mirrorCatalog(ctx, own); !errors.Is(err, errNoCatalog) {
		return err
	}
	known := &own.Tables
	inDoubt := check.passwords && len(own.Users) > 0 && l.doubtsPasswords()
	if check.relist || inDoubt {
		known = unknownUsers
	}
	listed, err := l.Users(ctx, known)
	if err != nil || listed == known {
		return err
	}
	next := listed.WithPasswordsOf(&own.Tables)
	if !inDoubt && next.Equal(&own.Tables) && (listed.Revision == own.Revision ||
		listed.Revision == 0 && (!check.passwords || len(next.Users) == 0)) {
		return nil
	}
	if whole, err := l.takeListed(ctx, own, &next); err != nil || whole && !inDoubt {
		return err
	}
	if own.areOpenedBy(listed) && l.hasRefused(listed.Revision) {
		return errSourceOpen
	}
	return l.takePasswords(ctx, own)
}

// takeListed stores the source's list of users. It reports whether they have their passwords.
func (l link) takeListed(
	ctx context.Context, own *ownUsers, next *auth.Tables,
) (whole bool, _ error) {
	history, err := l.admitUsers(ctx, own, next)
	if err != nil || history != unbroken && own.areOpenedBy(next) { // the passwords decide that
		return false, err
	}
	undone := own.areUndoneIn(next)
	whole = len(next.Users) == 0 || !undone && keepsPasswords(&own.Tables, next)
	switch {
	case !whole && undone:
		next.Revision--
	case !whole || next.Revision == 0:
		next.Revision = own.Revision
	}
	return whole, own.replace(ctx, next)
}

// takePasswords stores the users of a snapshot.
func (l link) takePasswords(ctx context.Context, own *ownUsers) error {
	file, err := l.Snapshot(ctx, func(_, _ int64) {})
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	sum, err := etcdfile.Read(snapshotName, file, etcdfile.Sink{AnySize: true})
	if err = l.confirm(ctx, err); err == nil {
		_, err = l.admitUsers(ctx, own, &sum.Tables)
	}
	if err == nil {
		err = own.replace(ctx, &sum.Tables)
	}
	switch {
	case err == nil:
		l.notePasswords(&sum)
	case errors.Is(err, errSourceOpen):
		l.store.refused.Store(&passwordsRead{l.record.Session, sum.Revision, sum.Tables.Revision})
	}
	return err
}

// passwordsShare is pollShare for the snapshots that look for new passwords.
const passwordsShare = 50

// mirrorUsers polls the users while this node leads. A session would not replay meanwhile.
func (s *Store) mirrorUsers(ctx context.Context) {
	var passwordsAt time.Time
	var backoff sched.Backoff
	for pause := pollPause; s.rest(ctx, pause); {
		r, began := s.known.Load(), s.cfg.Runtime.Now()
		pause = pollPause
		if r.forwards() {
			s.meetTenants(ctx)
		}
		if !r.forwards() || !s.leads() || !s.sharesUsers(r) {
			s.lookAtCatalog(ctx, r)
			s.report(taskUsers, nil)
			continue
		}
		l, err := s.linkFor(ctx, r)
		passwords := began.After(passwordsAt.Add(stallMax)) ||
			began.After(passwordsAt) && l.doubtsPasswords()
		if err == nil {
			err = l.syncUsers(ctx, passwords)
		}
		if err == nil && passwords {
			passwordsAt = began.Add(passwordsShare * s.since(began))
		}
		if !errors.Is(err, kv.ErrConflict) && !errors.Is(err, kv.ErrFenced) && ctx.Err() == nil {
			s.report(taskUsers, err)
		}
		if err == nil {
			pause += min(s.since(began), stallMax)
			backoff.Reset()
		} else if s.reachesSource() {
			pause += backoff.Next(pauseLimit(s.since(began)))
		}
	}
}

// ownsRecord reports whether a change of a record concerns no other cluster.
func (s *Store) ownsRecord(r *record, name kv.RecordName) bool {
	return name != kv.RecordAuth || !s.sharesUsers(r) ||
		r.Mode == wire.ModePrimary && !s.isNew(r.Mode, r.Epoch)
}

// AppendRecord implements kv.RecordStore. A follower needs all users and roles to change them.
func (s *Store) AppendRecord(
	ctx context.Context, name kv.RecordName, version uint64, tail []byte,
) (uint64, error) {
	r, err := s.read(ctx)
	switch {
	case err != nil:
		return 0, err
	case !s.ownsRecord(r, name):
		return 0, errors.ErrUnsupported
	}
	return s.Node.AppendRecord(ctx, name, version, tail)
}

// ReplaceRecord implements kv.RecordStore. A follower changes the source's users and roles first.
func (s *Store) ReplaceRecord(
	ctx context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	r, err := s.read(ctx)
	if err != nil {
		return 0, err
	}
	if s.ownsRecord(r, name) {
		return s.Node.ReplaceRecord(ctx, name, version, data)
	}
	own, err := s.readUsers(ctx)
	if err != nil {
		return 0, err
	}
	after, err := auth.ParseTables(kv.Record{Version: 1, Data: data})
	switch {
	case err != nil:
		return 0, err
	case own.version != version:
		return 0, kv.ErrConflict
	case after.SetsShare(&own.Tables) && (!r.Mode.Replays() || s.mirrorsShares()):
		return 0, kv.Invalid("the cluster is a standby or fenced; set shares in the primary")
	case after.Equal(&own.Tables): // a new key for tokens, which is this cluster's own
		return s.Node.ReplaceRecord(ctx, name, version, data)
	}
	return route(ctx, s, func(r *record) (uint64, error) {
		if r.Mode != wire.ModePrimary {
			return 0, kv.ErrFenced
		}
		return s.Node.ReplaceRecord(ctx, name, version, data)
	}, func(l link) (uint64, error) { return l.changeUsers(ctx, own, &after) })
}

func (l link) changeUsers(ctx context.Context, own *ownUsers, after *auth.Tables) (uint64, error) {
	if l.record.state() == kv.Promoting { // etcd's fence does not refuse it
		return 0, kv.ErrFenced
	}
	if err := l.ChangeUsers(ctx, &own.Tables, after); err != nil {
		if why := l.store.situation(l.record).problem(taskUsers); why == errSourceOpen.Error() &&
			!kv.IsUnanswered(err) && !errors.Is(err, kv.ErrUncertain) {
			err = kv.Invalid("the source answers %q, and has other users: %s", err.Error(), why)
		}
		return 0, err
	}
	err := own.replace(ctx, after)
	for errors.Is(err, kv.ErrConflict) { // with a poll; the next one restores what this undoes
		if own, err = l.store.readUsers(ctx); err == nil {
			err = own.replace(ctx, after)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("%w: the source has the change: %s", kv.ErrUncertain, err.Error())
	}
	return own.version, nil
}
