package follow

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// syncUsers mirrors the source's users and roles. It lists them once in each session, whatever
// their revision: a restored source can reach the same one with other users.
func (l link) syncUsers(ctx context.Context, passwords bool) error {
	relist := l.store.usersListedIn.Load() != l.record.Session
	began := l.store.cfg.Runtime.Now()
	err := l.copyUsers(ctx, usersCheck{relist: relist, passwords: passwords})
	if err == nil {
		l.store.usersListedIn.Store(l.record.Session)
		l.store.keepContact(began)
	}
	return err
}

// usersCheck says what is compared beside the revision of the users.
type usersCheck struct {
	// relist lists them even if the revision is the same.
	relist bool
	// passwords reads a snapshot if the source tells no revision, or may have been restored.
	passwords bool
}

// unknownUsers have a revision that no source has.
var unknownUsers = &auth.Tables{Revision: math.MaxUint64}

var errSourceOpen = kv.Invalid("authentication is off at the source, which may have been " +
	"restored, so anybody can read and write there. This cluster keeps its users, and asks for " +
	"their passwords. Enable authentication at the source, or disable it here too")

// admitUsers comes before the source's users replace this cluster's. It saves those that a restore
// may have lost. It returns errSourceOpen if a restore may have turned authentication off.
func (l link) admitUsers(
	ctx context.Context, own *ownUsers, source *auth.Tables,
) (continuity, error) {
	history, err := l.continuity(ctx)
	if err != nil {
		return history, err
	}
	// A tenant's users go with it, and that takes no revision.
	wentWithTenant := history == unbroken && source.Revision == own.Revision &&
		slices.ContainsFunc(own.Users, func(u auth.User) bool { return u.Tenant != "" })
	undone := own.areUndoneIn(source) && !wentWithTenant
	switch {
	case history == unbroken && !undone:
	case own.areOpenedBy(source) && !own.areOnlyDisabledIn(source):
		l.store.loseContact()
		l.store.passwords.Store(nil)
		err = errSourceOpen
	case !l.record.forwards(): // the start-over has saved them
	case undone && history == compactedPast: // it is about to
		err = fmt.Errorf("the source's users wait for a new copy: %w", kv.ErrCompacted)
	case undone:
		err = l.saveUsers(ctx, KeepAlways, diverged("it has other users at auth revision %d than "+
			"this cluster had at %d", source.Revision, own.Revision).Error())
	case own.areMissingIn(source):
		err = l.saveUsers(ctx, KeepUsers,
			"the source has deleted or lost users or roles while out of contact")
	}
	return history, err
}

// areUndoneIn reports whether the source's tables differ from u, and can't have come from them.
func (u *ownUsers) areUndoneIn(source *auth.Tables) bool {
	own := u.Tables
	own.Enabled = own.Enabled || source.Enabled // enabling takes no revision
	return 0 < source.Revision && source.Revision <= own.Revision && !source.Equal(&own)
}

// areMissingIn reports whether the source lacks a user or a role.
func (u *ownUsers) areMissingIn(source *auth.Tables) bool {
	lacksUser := func(own auth.User) bool { _, err := source.User(own.Name); return err != nil }
	lacksRole := func(own auth.Role) bool { _, err := source.Role(own.Name); return err != nil }
	return slices.ContainsFunc(u.Users, lacksUser) || slices.ContainsFunc(u.Roles, lacksRole)
}

func (u *ownUsers) areOpenedBy(source *auth.Tables) bool { return u.Enabled && !source.Enabled }

// areOnlyDisabledIn reports whether the source's one change was to disable authentication.
func (u *ownUsers) areOnlyDisabledIn(source *auth.Tables) bool {
	own := u.Tables
	own.Enabled = false
	return source.Revision == own.Revision+1 && source.Equal(&own)
}

// saveUsers saves the keys and users, and tells the status why.
func (l link) saveUsers(ctx context.Context, keep Keep, why string) error {
	s := l.store
	name, err := s.cfg.Save(ctx, keep)
	if err != nil {
		return kv.Invalid("%s; save the users: %v", why, err)
	}
	s.cfg.Log.Warn("replacing the users", "reason", why, "file", name)
	for next := *s.known.Load(); next.forwards(); next = *s.known.Load() {
		next.StartedOver = why + "; the earlier users are in " + name
		if _, err := s.write(ctx, next); !errors.Is(err, errSuperseded) { // by a new session
			break // the status lists the file in any case
		}
	}
	return l.confirm(ctx, nil)
}
