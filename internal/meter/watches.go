package meter

import (
	"bytes"
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// WatchOperation is the operation of watches and their events.
const WatchOperation = "watch"

// streamSet has the open watch streams, and counts their watches.
type streamSet struct {
	open    sync.Map
	watches atomic.Int64
}

// each calls f with each stream, locked.
func (set *streamSet) each(f func(*stream)) {
	for key := range set.open.Range {
		s := key.(*stream)
		s.mu.Lock()
		f(s)
		s.mu.Unlock()
	}
}

// stream counts the events of a watch stream. It does so under its own lock, because one write
// may wake thousands of streams. Meter.mu is taken after it.
type stream struct {
	kv.WatchStream
	meter    *Meter
	identify func() Caller
	leave    func() bool
	// sending is the revision of the events that Next has last returned, until it waits again.
	sending atomic.Int64

	mu     sync.Mutex
	caller Caller
	// watches is nil once the stream has ended. active are those with uncounted events.
	watches map[kv.WatchID]*watch
	active  []*watch
	// adding counts the calls of Add. early are the watches that have responded meanwhile.
	adding int
	early  map[kv.WatchID]*watch
}

type watch struct {
	prefix []byte
	ended  bool
	// events and bytes are not counted in a period yet.
	events, bytes int64
	// lag is how far its last events were behind when they were delivered. It holds until a
	// period after countedAt.
	lag       kv.Revision
	countedAt time.Duration
}

// Watches returns inner, measured until it is closed or ctx ends. identify is called after each
// Add, which authenticates the caller.
func (m *Meter) Watches(
	ctx context.Context, inner kv.WatchStream, identify func() Caller,
) kv.WatchStream {
	if m == nil {
		return inner
	}
	s := &stream{WatchStream: inner, meter: m, identify: identify, watches: map[kv.WatchID]*watch{}}
	m.streams.open.Store(s, nil)
	s.leave = context.AfterFunc(ctx, s.end)
	return s
}

// Add implements kv.WatchStream.
func (s *stream) Add(req kv.WatchRequest) (kv.WatchID, error) {
	s.mu.Lock()
	s.adding++
	s.mu.Unlock()
	id, err := s.WatchStream.Add(req)
	caller := s.identify()
	s.mu.Lock()
	defer s.mu.Unlock()
	w := cmp.Or(s.early[id], new(watch))
	if s.adding--; s.adding == 0 {
		s.early = nil
	}
	if err == nil && s.watches != nil && !w.ended {
		s.caller, s.watches[id], w.prefix = caller, w, bytes.Clone(KeysOf(req.Range).prefix())
		s.meter.streams.watches.Add(1)
	}
	return id, err
}

// find returns a watch, or nil if it was removed. Its Add may not have returned yet.
func (s *stream) find(id kv.WatchID) *watch {
	if w := s.watches[id]; w != nil || s.adding == 0 {
		return w
	}
	if s.early == nil {
		s.early = map[kv.WatchID]*watch{}
	}
	s.early[id] = cmp.Or(s.early[id], new(watch))
	return s.early[id]
}

// Remove implements kv.WatchStream.
func (s *stream) Remove(id kv.WatchID) {
	s.WatchStream.Remove(id)
	s.forget(id)
}

func (s *stream) forget(id kv.WatchID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.find(id); w != nil {
		w.ended = true
	}
	if s.watches[id] != nil {
		delete(s.watches, id)
		s.meter.streams.watches.Add(-1)
	}
}

// Next implements kv.WatchStream.
func (s *stream) Next(ctx context.Context) (kv.WatchResponse, error) {
	resp, err := s.next(ctx)
	if len(resp.Events) > 0 {
		s.delivered(&resp)
	}
	if resp.Compacted != 0 {
		s.forget(resp.ID)
	}
	return resp, err
}

// next clears sending if the caller is ready to wait. One that only polls may not have sent the
// earlier events yet.
func (s *stream) next(ctx context.Context) (kv.WatchResponse, error) {
	if ctx.Err() == nil {
		s.sending.Store(0)
	}
	return s.WatchStream.Next(ctx)
}

func (s *stream) delivered(resp *kv.WatchResponse) {
	s.sending.Store(int64(resp.Revision))
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.find(resp.ID)
	if w == nil {
		return
	}
	if w.events == 0 {
		s.active = append(s.active, w)
	}
	w.events += int64(len(resp.Events))
	for i := range resp.Events {
		e := &resp.Events[i]
		w.bytes += pairBytes(&e.KV) + pairBytes(e.Prev) + int64(e.Omitted)
	}
	if s.watches[resp.ID] != nil { // else the tenant may be unknown yet
		w.lag = s.meter.Revision(s.caller.Tenant.Shard) - resp.Revision
	}
}

// Close implements kv.WatchStream.
func (s *stream) Close() {
	s.leave()
	s.end()
	s.WatchStream.Close()
}

func (s *stream) end() {
	s.meter.streams.open.Delete(s)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countEvents()
	s.meter.streams.watches.Add(-int64(len(s.watches)))
	s.watches = nil
}

// countEvents moves the events of all streams into the current period.
func (m *Meter) countEvents() { m.streams.each((*stream).countEvents) }

func (s *stream) countEvents() {
	m := s.meter
	for _, w := range s.active {
		t := tally{Events: w.events, ResponseBytes: w.bytes}
		w.events, w.bytes, w.countedAt = 0, 0, m.now()
		m.mu.Lock()
		m.current.count(s.caller, WatchOperation, w.prefix, &t)
		m.mu.Unlock()
	}
	s.active = nil
}

// countWatches returns the open watches and their lag. While a client does not take its events,
// all watches of its stream fall behind.
func (m *Meter) countWatches() *period {
	now := m.now()
	p := newPeriod(now)
	m.streams.each(func(s *stream) {
		current := int64(m.Revision(s.caller.Tenant.Shard))
		blocked := current - cmp.Or(s.sending.Load(), current)
		for _, w := range s.watches {
			t := tally{Watches: 1, LagMax: max(blocked, 0)}
			if now-w.countedAt < periodLength {
				t.LagMax = max(t.LagMax, int64(w.lag))
			}
			p.count(s.caller, WatchOperation, w.prefix, &t)
		}
	})
	p.flush()
	return p
}
