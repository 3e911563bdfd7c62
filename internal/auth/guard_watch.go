package auth

import (
	"bytes"
	"context"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// guardedWatches are the watches of one caller. When one of them is not allowed any more,
// the stream ends.
type guardedWatches struct {
	kv.WatchStream
	keeper *Keeper
	// caller has the credentials.
	caller context.Context

	mu    sync.Mutex
	spans map[kv.WatchID]kv.Range
	// user is the owner of the watches, nil if authentication was disabled.
	user *User
	// refused is why the stream has ended.
	refused error
	// held is a response that awaits its permission check. Only Next uses it.
	held *kv.WatchResponse
}

// Watch implements kv.Store. Each watch needs permission to read its range.
func (g *Guard) Watch(ctx context.Context) (kv.WatchStream, error) {
	stream, err := g.node.Watch(ctx)
	if err != nil {
		return nil, err
	}
	w := &guardedWatches{
		WatchStream: stream, keeper: g.Keeper, caller: ctx, spans: map[kv.WatchID]kv.Range{},
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watches[w] = struct{}{}
	return w, nil
}

// Add implements kv.WatchStream.
func (w *guardedWatches) Add(req kv.WatchRequest) (kv.WatchID, error) {
	before := w.keeper.known.Load()
	if !w.keeper.Open() {
		err := w.keeper.check(w.caller, false, func(u *User, r *rights) error {
			w.mu.Lock()
			w.user = u
			w.mu.Unlock()
			return mayRead(u, r, req.Range)
		})
		if err != nil {
			return 0, err
		}
	}
	id, err := w.WatchStream.Add(req)
	if err != nil {
		return id, err
	}
	w.mu.Lock()
	w.spans[id] = req.Range
	w.mu.Unlock()
	if now := w.keeper.known.Load(); before == nil || now.version != before.version {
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
	if !v.tables.Enabled || originOf(w.caller).isNode {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	u, err := w.currentUser(v)
	for _, span := range w.spans {
		if err == nil {
			err = mayRead(&u, v.rights[u.Name], span)
		}
	}
	if err != nil && len(w.spans) > 0 && w.refused == nil {
		w.refused = err
		w.WatchStream.Close()
	}
}

// currentUser returns the current state of the user. The token may have expired since
// the watches began, but after a change of the password the user has to sign in again.
func (w *guardedWatches) currentUser(v *view) (User, error) {
	if w.user == nil {
		ctx, cancel := context.WithTimeout(w.caller, retryInterval) // for a bcrypt slot
		defer cancel()
		c, err := w.keeper.caller(ctx, v)
		return c.User, err
	}
	u, err := v.tables.User(w.user.Name)
	if err == nil && !bytes.Equal(u.PasswordHash, w.user.PasswordHash) {
		err = ErrSignIn
	}
	return u, err
}
