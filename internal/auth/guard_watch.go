package auth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// errResume ends a watch that can resume in the new tenant of its keys.
var errResume = fmt.Errorf("%w: %w", errTenantChanged, kv.ErrRerouted)

// guardedWatches are the watches of one caller. When one of them is not allowed any more,
// the stream ends.
type guardedWatches struct {
	kv.WatchStream
	keeper *Keeper
	// caller has the credentials.
	caller context.Context
	tenant *Tenant

	mu    sync.Mutex
	spans map[kv.WatchID]kv.Range
	// user is the owner of the watches, nil if authentication was disabled.
	user    *User
	retired retiredEvents
	// refused is why the stream has ended.
	refused error
	// held is a response that awaits its permission check. Only Next uses it.
	held *kv.WatchResponse
}

// Watch implements kv.Store. Each watch needs permission to read its range. The stream is in the
// tenant that the request is bound to, or else in the caller's.
func (g *Guard) Watch(ctx context.Context) (kv.WatchStream, error) {
	t := sessionOf(ctx).tenant()
	if t == nil && g.mayLeaveDefault(ctx) {
		var err error
		if t, err = g.admit(ctx, target{}, anyUser); err != nil {
			return nil, err
		}
	}
	t = cmp.Or(t, defaultTenant)
	store, err := g.storeOf(ctx, t)
	if err != nil {
		return nil, err
	}
	stream, err := store.Watch(ctx)
	if err != nil {
		return nil, err
	}
	w := &guardedWatches{
		WatchStream: stream, keeper: g.Keeper, caller: ctx, tenant: t,
		spans: map[kv.WatchID]kv.Range{},
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watches[w] = struct{}{}
	return w, nil
}

// Add implements kv.WatchStream.
func (w *guardedWatches) Add(req kv.WatchRequest) (kv.WatchID, error) {
	before := w.keeper.known.Load()
	var has *rights
	t, err := w.keeper.admit(w.caller, target{keys: &req.Range}, func(u *User, r *rights) error {
		w.mu.Lock()
		w.user, has = u, r
		w.mu.Unlock()
		return mayRead(u, r, req.Range)
	})
	switch {
	case err != nil:
		return 0, err
	case continues(w.tenant, t):
		return 0, errResume
	case t.Shard != w.tenant.Shard:
		return 0, errTenantChanged
	}
	if retired := has.retired(t); retired != nil {
		w.mu.Lock()
		w.retired = retiredEvents{retired, retired.Floor(kv.Range{})}
		req.From = w.retired.from(&req)
		w.mu.Unlock()
	}
	id, err := w.WatchStream.Add(req)
	if err != nil {
		return id, err
	}
	w.mu.Lock()
	w.spans[id] = req.Range
	w.mu.Unlock()
	if now := w.keeper.latest(); !now.sameAs(before) {
		w.recheck(now)
	}
	return id, nil
}

// Remove implements kv.WatchStream.
func (w *guardedWatches) Remove(id kv.WatchID) {
	w.mu.Lock()
	delete(w.spans, id)
	w.mu.Unlock()
	w.WatchStream.Remove(id)
}

// Next implements kv.WatchStream. It returns kv.ErrPermissionDenied or
// kv.ErrUnauthenticated once a watch is not allowed any more.
func (w *guardedWatches) Next(ctx context.Context) (kv.WatchResponse, error) {
	var err error
	if w.held == nil {
		var resp kv.WatchResponse
		if resp, err = w.WatchStream.Next(ctx); err == nil {
			w.held = &resp
		}
	}
	if err == nil {
		_, err = w.keeper.view(ctx, false)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.refused != nil:
		return kv.WatchResponse{}, w.refused
	case err != nil:
		return kv.WatchResponse{}, err
	}
	resp := *w.held
	w.held = nil
	if floor := w.retired.compacted(resp.Events); floor != 0 {
		w.WatchStream.Remove(resp.ID)
		resp = kv.WatchResponse{ID: resp.ID, Revision: resp.Revision, Compacted: floor}
	}
	return resp, nil
}

// Close implements kv.WatchStream.
func (w *guardedWatches) Close() {
	w.keeper.mu.Lock()
	delete(w.keeper.watches, w)
	w.keeper.mu.Unlock()
	w.WatchStream.Close()
}

// recheck ends the stream if a watch is not allowed any more.
func (w *guardedWatches) recheck(v *view) {
	if !v.tables.Enabled || originOf(w.caller).IsNode {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	u, err := w.currentUser(v)
	for _, span := range w.spans {
		if err == nil {
			err = w.mayContinue(&u, v.rights(u.Name), span)
		}
	}
	if err != nil && len(w.spans) > 0 && w.refused == nil {
		w.refused = err
		w.WatchStream.Close()
	}
}

// mayContinue returns an error unless a watch is allowed, and still belongs to the stream's shard.
func (w *guardedWatches) mayContinue(u *User, r *rights, keys kv.Range) error {
	if err := mayRead(u, r, keys); err != nil {
		return err
	}
	switch t, err := r.route(u, sessionOf(w.caller).credentials().Tenant, target{keys: &keys}); {
	case errors.Is(err, kv.ErrRerouted):
		if to, _ := r.view.catalog.Owners(keys); continues(w.tenant, to) {
			return errResume // the default tenant's next revisions are not those of the keys
		}
		return nil // the end of the pause is checked too
	case err != nil:
		return err
	case continues(w.tenant, t):
		return errResume
	case t.Name != w.tenant.Name: // the client must not resume: revisions differ
		return kv.Invalid("the watched keys are now those of the tenant %q; list them again",
			t.Label())
	case t.Shard != w.tenant.Shard:
		return errTenantChanged
	}
	return nil
}

// currentUser returns the current state of the user. The token may have expired since the watches
// began, but after a sign-out or a change of the password the user has to sign in again.
func (w *guardedWatches) currentUser(v *view) (User, error) {
	if w.user == nil {
		ctx, cancel := context.WithTimeout(w.caller, retryInterval) // for a bcrypt slot
		defer cancel()
		c, err := w.keeper.caller(ctx, v)
		return c.User, err
	}
	if w.keeper.isSignedOut(&v.tables, sessionOf(w.caller).credentials().Token) {
		return User{}, ErrToken
	}
	u, err := v.tables.User(w.user.Name)
	if err == nil && !bytes.Equal(u.PasswordHash, w.user.PasswordHash) {
		err = ErrSignIn
	}
	return u, err
}
