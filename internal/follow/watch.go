package follow

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Watch implements kv.Store. The node serves it, so it goes on across a promotion. It ends with
// kv.ErrStopped where the history breaks off, and its client has to ask again. It ends with
// kv.ErrFenced once another cluster has taken over.
func (s *Store) Watch(ctx context.Context) (kv.WatchStream, error) {
	inner, err := s.Node.Watch(ctx)
	if err != nil {
		return nil, err
	}
	return &stream{WatchStream: inner, store: s, ctx: ctx}, nil
}

// stream is a stream of watches of one generation.
type stream struct {
	kv.WatchStream
	store *Store
	ctx   context.Context
	// opened is the record at the first Add.
	opened atomic.Pointer[record]
	// last is the highest revision of a response.
	last kv.Revision
	// waiting is set during Next. idlePolls counts the polls behind a fence that have found it so,
	// since its last event.
	waiting   atomic.Bool
	idlePolls atomic.Int32
}

func (w *stream) Add(req kv.WatchRequest) (kv.WatchID, error) {
	add := func(r *record) (kv.WatchID, error) {
		if err := w.open(r); err != nil {
			return 0, err
		}
		return w.WatchStream.Add(req)
	}
	return route(w.ctx, w.store, add, func(l link) (kv.WatchID, error) {
		if req.From == 0 {
			if _, err := l.catchUp(w.ctx, 0); err != nil {
				return 0, err
			}
		}
		return add(l.record)
	})
}

// open ties the stream to a generation. The replica here may lag, and still have an earlier one.
func (w *stream) open(r *record) error {
	if w.opened.Load() == nil && r.Generation > 0 {
		_, err := w.store.Follow(w.ctx, wire.Follow{
			Op: wire.FollowAwaitEpoch, ModeState: wire.ModeState{Epoch: r.Generation},
		})
		if err != nil {
			return err
		}
	}
	if s := w.store; w.opened.CompareAndSwap(nil, r) && s.streams.add(w) &&
		s.tenant != nil && s.cfg.Go != nil {
		s.cfg.Go(s.endWatches)
	}
	if w.opened.Load().Generation != w.store.known.Load().Generation {
		w.Close()
		return kv.ErrStopped
	}
	return nil
}

func (w *stream) Next(ctx context.Context) (kv.WatchResponse, error) {
	w.waiting.Store(true)
	resp, err := w.WatchStream.Next(ctx)
	w.waiting.Store(false)
	switch idle := w.idlePolls.Load(); {
	case idle >= idlePollsMax:
		return kv.WatchResponse{}, kv.ErrFenced
	case idle > 0 && len(resp.Events) > 0:
		w.idlePolls.Store(0)
	}
	opened := w.opened.Load()
	if err != nil || opened == nil {
		return resp, err
	}
	_, _ = w.store.refresh(w.ctx) // a watch outlasts the loss of a quorum
	r, err := w.store.current(w.ctx)
	if err == nil && r.forwards() && resp.Revision-w.last >= forcedSkipMin {
		r, err = w.store.read(w.ctx) // the node may not have heard of the forced promotion
	}
	if w.last = max(w.last, resp.Revision); err != nil || r.Generation != opened.Generation {
		w.Close()
		return kv.WatchResponse{}, kv.ErrStopped
	}
	return resp, nil
}

// Progress covers the writes that this node has answered, as with one member of etcd.
func (w *stream) Progress() {
	if written := w.store.forwarded.last.Get(); written > 0 {
		_, _ = w.store.await(w.ctx, written) // an earlier revision is true as well
	}
	w.WatchStream.Progress()
}

func (w *stream) Close() {
	w.store.streams.remove(w)
	w.WatchStream.Close()
}

// streams are the open streams that have had a watch.
type streams struct {
	mu sync.Mutex
	// open has the function that ends the wait for each one's context.
	open map[*stream]func() bool
	// polled means that endWatches runs.
	polled bool
}

// add reports whether a tenant has to start endWatches.
func (all *streams) add(w *stream) (start bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.open == nil {
		all.open = map[*stream]func() bool{}
	}
	all.open[w] = context.AfterFunc(w.ctx, func() { all.remove(w) })
	start, all.polled = !all.polled, true
	return start
}

func (all *streams) remove(w *stream) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if stop := all.open[w]; stop != nil {
		stop()
		delete(all.open, w)
	}
}

func (all *streams) closeBefore(generation uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for w := range all.open {
		if w.opened.Load().Generation < generation {
			w.WatchStream.Close()
		}
	}
}

// idlePollsMax lets a watch behind a fence deliver what it has left, which the follower that is
// being promoted needs. It also outlasts a fence that is soon lifted.
const idlePollsMax = 4

// endWatches ends the watches that would miss the writes of a cluster that has taken over. For a
// tenant it returns when none is open.
func (s *Store) endWatches(ctx context.Context) {
	for wasLeft := false; s.rest(ctx, pollPause); {
		if s.tenant != nil && !s.streams.keepPolling() {
			return
		}
		_, _ = s.refresh(ctx) // without a quorum, the last record counts
		r := s.known.Load()
		isLeft := r.Mode == wire.ModeFenced || r.forwards() && r.Overtaken
		if isLeft || wasLeft {
			s.streams.closeIdle(isLeft)
		}
		wasLeft = isLeft
	}
}

func (all *streams) keepPolling() bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.polled = len(all.open) > 0
	return all.polled
}

// closeIdle counts a poll behind a fence, or forgets the count.
func (all *streams) closeIdle(isLeft bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for w := range all.open {
		if !isLeft {
			w.idlePolls.Store(0)
		} else if w.waiting.Load() && w.idlePolls.Add(1) >= idlePollsMax {
			w.WatchStream.Close()
		}
	}
}
