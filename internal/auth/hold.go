package auth

import (
	"context"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// holdMax is how long a node holds the requests of Tables.Held, from when it reads the record.
	// So a hold ends by itself if the node that has begun it dies.
	holdMax = 20 * time.Second
	// holdCheckMax leaves the rest of a hold for the next record to reach all nodes.
	holdCheckMax = holdMax / 2
)

// hold makes all nodes hold the requests of some users, and then runs check, which finds every
// write that these users have had acknowledged. It returns v with the version of the record that
// holds them. Any later record ends the hold, so the change has to replace that very version.
func (k *Keeper) hold(
	ctx context.Context, v *view, users []string, check func(context.Context) error,
) (_ *view, err error) {
	limited, cancel := context.WithTimeout(ctx, holdCheckMax)
	defer cancel()
	held, tables := *v, v.tables
	tables.Held, held.wholeBytes = users, 0 // held lacks the record that would be amended
	if held.version, err = k.replace(limited, v, tables); err != nil {
		return v, err
	}
	err = k.awaitViews(limited, revocation{version: held.version, at: time.Now(), ask: true})
	if err != nil { // its text would say that the change is made
		err = fmt.Errorf("%w: not all nodes hold the requests of %q", kv.ErrTimeout, users)
	} else {
		err = check(limited)
	}
	if err != nil {
		_, _ = k.replace(ctx, &held, v.tables) // else the hold ends after holdMax
	}
	return &held, err
}

// isHeld reports whether the user's requests have to wait.
func (r *rights) isHeld() bool { return r.held && time.Since(r.view.parsed) < holdMax }

// Behalf returns the user that an admitted request is for, if that can still join a tenant. A
// standby names the user to its source, which is the first to know of a join.
func Behalf(ctx context.Context) string {
	if s := sessionOf(ctx); s != nil {
		if user := s.mayJoin.Load(); user != nil {
			return *user
		}
	}
	return ""
}

// noteMayJoin sets the result of Behalf for a call of u. It refuses a standby's request for a user
// that is joining a tenant, or has joined one: the standby has sent it to the keys left behind.
func (s *session) noteMayJoin(u *User, r *rights) error {
	switch {
	case s == nil:
	case r.home != defaultTenant:
		s.mayJoin.Store(nil)
	case !r.root:
		s.mayJoin.Store(&u.Name)
	case s.Behalf != "":
		o := r.view.rights(s.Behalf)
		if o != nil && (o.isHeld() || o.home != nil && o.home.HasOwnKeys()) {
			return errPaused
		}
		s.mayJoin.Store(&s.Behalf)
	}
	return nil
}

// confirmStayed is for a write of a user of the default tenant, during which the view has changed.
// If the user has joined a tenant, the write may have come after the check of the hold.
func (k *Keeper) confirmStayed(ctx context.Context, user string) error {
	err := k.untilRouted(ctx, func() error {
		v, err := k.view(ctx, false)
		if err != nil {
			return err
		}
		switch r := v.rights(user); {
		case r == nil:
		case r.isHeld():
			return kv.ErrRerouted
		case r.home != nil && r.home.HasOwnKeys():
			return errTenantChanged
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: %v", kv.ErrUncertain, err)
	}
	return nil
}
