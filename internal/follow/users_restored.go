package follow

import (
	"context"
	"fmt"
	"math"

	"github.com/miruvor/miruvor/internal/auth"
)

// syncUsers mirrors the source's users and roles. It lists them once in each session, whatever
// their revision: a restored source can reach the same one with other users.
func (l link) syncUsers(ctx context.Context, passwords bool) error {
	relist := l.store.usersListedIn.Load() != l.record.Session
	err := l.copyUsers(ctx, usersCheck{relist: relist, passwords: passwords})
	if err == nil {
		l.store.usersListedIn.Store(l.record.Session)
	}
	return err
}

// usersCheck says what is compared beside the revision of the users.
type usersCheck struct {
	// relist lists them even if the revision is the same.
	relist bool
	// passwords reads a snapshot if the source tells no revision.
	passwords bool
}

// unknownUsers have a revision that no source has.
var unknownUsers = &auth.Tables{Revision: math.MaxUint64}

// areLostIn reports whether the source's tables differ from u, and can't have come from them.
func (u *ownUsers) areLostIn(source *auth.Tables) bool {
	own := u.Tables
	own.Enabled = own.Enabled || source.Enabled // enabling takes no revision
	return 0 < source.Revision && source.Revision <= own.Revision && !source.Equal(&own)
}

// saveLostUsers saves the keys and users if the source has lost the latter, and tells the status.
func (l link) saveLostUsers(ctx context.Context, own *ownUsers, source *auth.Tables) error {
	if !l.record.forwards() || !own.areLostIn(source) {
		return nil
	}
	if err := l.checkContinued(ctx); err != nil { // a start-over saves them
		return err
	}
	s := l.store
	why := diverged("it has other users at auth revision %d than this cluster had at %d",
		source.Revision, own.Revision).Error()
	if own.Enabled && !source.Enabled {
		why += ", and authentication is off"
	}
	name, err := s.cfg.Save(ctx, KeepAlways)
	if err != nil {
		return fmt.Errorf("%s; save the users: %w", why, err)
	}
	s.cfg.Log.Warn("replacing the users", "reason", why, "file", name)
	if next := *s.known.Load(); next.forwards() {
		next.StartedOver = why + "; the earlier users are in " + name
		_, _ = s.write(ctx, next) // the status lists the file in any case
	}
	return l.confirm(ctx, nil)
}
