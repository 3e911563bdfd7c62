package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Watch implements kv.Store.
func (n *Node) Watch(ctx context.Context) (kv.WatchStream, error) {
	return n.watch(ctx, n.store)
}

// watch opens a stream of a tenant.
func (n *Node) watch(ctx context.Context, of *store) (kv.WatchStream, error) {
	h := n.hub.Load()
	if h == nil {
		return nil, fmt.Errorf("%w: waiting for %s", kv.ErrNotReady, n.membership.waitingFor())
	}
	s := &watchStream{
		hub: h, tenant: of.tenant, woken: make(chan struct{}, 1),
		watches: map[kv.WatchID]chan error{}, store: of,
	}
	s.account, s.counted = admission.AccountOf(ctx), n.ledger.Open(ctx, admission.Watches)
	s.unread = n.ledger.NewUnread(ctx)
	s.open, s.cancel = context.WithCancel(
		admission.WithConn(context.Background(), admission.ConnOf(ctx)))
	if err := h.open(ctx, s); err != nil {
		return nil, err
	}
	leave := context.AfterFunc(ctx, s.Close)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leaveContext = leave; s.closed {
		leave()
	}
	return s, nil
}

// open registers a stream.
func (h *hub) open(ctx context.Context, s *watchStream) error {
	h.mu.Lock()
	if h.ended {
		h.mu.Unlock()
		return kv.ErrStopped
	}
	h.lastID++
	s.id = h.lastID
	h.streams[s.id] = s
	h.mu.Unlock()
	if h.node.shards.Map().HasRemoved(s.tenant) { // from now on closeRemoved finds it
		s.Close()
		return kv.ErrTenantNotFound
	}
	opened, shares := make(chan bool, 1), admission.SharesEvents(ctx)
	h.put(func(_ wire.Instant, m *watch.Hub) {
		if opened <- m.Open(s.id, s.tenant); shares {
			m.ShareEvents(s.id)
		}
	})
	select {
	case ok := <-opened:
		if ok {
			return nil
		}
		s.Close()
		return fmt.Errorf("%w: the node has %d watch streams", kv.ErrTooManyRequests,
			h.node.cfg.hooks.watches.StreamsMax)
	case <-ctx.Done():
		s.Close()
		return context.Cause(ctx)
	case <-s.open.Done():
		return kv.ErrStopped
	}
}

// watchStream implements kv.WatchStream. It holds the responses that the client has not read.
type watchStream struct {
	hub     *hub
	id      watch.StreamID
	tenant  kv.ShardID
	store   *store
	account *admission.Account
	// counted has one for each entry of watches, until the stream ends.
	counted *admission.Hold
	// longKeys has the further watches that one counts as, if its keys exceed shortWatchKeysBytes.
	longKeys map[kv.WatchID]*admission.Hold
	// woken gets a value when Next has something to do. open ends with the stream.
	woken        chan struct{}
	open         context.Context
	cancel       context.CancelFunc
	leaveContext func() bool

	mu    sync.Mutex
	queue []watch.Delivery
	// single backs the queue of a client that keeps up, which then allocates nothing.
	single [1]watch.Delivery
	lastID kv.WatchID
	// watches has the watches that the client has not removed. The value is the channel on which
	// Add waits, and nil once the watch has begun.
	watches map[kv.WatchID]chan error
	// taken counts the bytes that the client has taken since the last report to the
	// hub.
	taken  int
	closed bool
	pacer  admission.EventPacer
	// paused is set while charge has paused the stream.
	paused bool
	// gaveBack is set from giveBack until the client wants more.
	gaveBack bool
	unread   admission.Unread
}

// Add implements kv.WatchStream.
func (s *watchStream) Add(req kv.WatchRequest) (kv.WatchID, error) {
	if err := s.hub.node.cfg.Limits.CheckWatch(&req); err != nil {
		return 0, err
	}
	begun := make(chan error, 1)
	id, err := s.admit(begun, len(req.Start)+len(req.End))
	if err != nil {
		return 0, err
	}
	s.hub.put(func(now wire.Instant, m *watch.Hub) { m.Add(now, s.id, id, req) })
	timeout := time.NewTimer(s.hub.node.cfg.RequestTimeout)
	defer timeout.Stop()
	select {
	case err = <-begun:
	case <-s.open.Done():
		err = kv.ErrStopped
	case <-timeout.C:
		err = fmt.Errorf("%w: no leader has answered with the current revision", kv.ErrTimeout)
	}
	if err != nil {
		s.Remove(id)
		return 0, err
	}
	return id, nil
}

// A watch has up to watchKeyCopies of its keys. watchBytes includes shortWatchKeysBytes of these.
const (
	watchKeyCopies      = 3
	shortWatchKeysBytes = 512
)

// admit registers a watch, if the caller's share allows another.
func (s *watchStream) admit(begun chan error, keysBytes int) (kv.WatchID, error) {
	if err := s.account.AwaitRequest(s.hub.node.stopping); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, kv.ErrStopped
	}
	if err := s.counted.Take(1); err != nil {
		return 0, err
	}
	s.lastID++
	s.watches[s.lastID] = begun
	if more := int64(keysBytes - shortWatchKeysBytes); more > 0 {
		keys, err := s.hub.node.ledger.Take(admission.WithAccount(s.open, s.account),
			admission.Watches, 1+watchKeyCopies*more/watchBytes)
		if err != nil {
			s.forget(s.lastID)
			return 0, err
		}
		if s.longKeys == nil {
			s.longKeys = map[kv.WatchID]*admission.Hold{}
		}
		s.longKeys[s.lastID] = keys
	}
	return s.lastID, nil
}

// forget undoes admit, and reports whether the watch was registered. s.mu is held.
func (s *watchStream) forget(id kv.WatchID) bool {
	s.longKeys[id].Release()
	delete(s.longKeys, id)
	_, known := s.watches[id]
	if delete(s.watches, id); known && !s.closed {
		s.counted.Set(int64(len(s.watches)))
	}
	return known
}

// begun ends the Add of a watch.
func (s *watchStream) begun(id kv.WatchID, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ch := s.watches[id]; ch != nil {
		s.watches[id] = nil
		ch <- err
	}
}

// Remove implements kv.WatchStream.
func (s *watchStream) Remove(id kv.WatchID) {
	s.mu.Lock()
	known := s.forget(id)
	s.queue = slices.DeleteFunc(s.queue, func(d watch.Delivery) bool {
		if d.Response.ID != id {
			return false
		}
		s.drop(&d)
		return true
	})
	s.report()
	s.mu.Unlock()
	if known {
		s.hub.put(func(now wire.Instant, m *watch.Hub) { m.Remove(now, s.id, id) })
	}
}

// Progress implements kv.WatchStream.
func (s *watchStream) Progress() {
	s.hub.put(func(now wire.Instant, m *watch.Hub) { m.Progress(now, s.id) })
}

// Next implements kv.WatchStream.
func (s *watchStream) Next(ctx context.Context) (kv.WatchResponse, error) {
	for {
		if resp, ok, err := s.take(); ok || err != nil {
			return resp, err
		}
		if err := ctx.Err(); err != nil {
			return kv.WatchResponse{}, err
		}
		s.noteSent()
		select {
		case <-s.woken:
		case <-ctx.Done():
		}
	}
}

// take removes the first response from the queue, if there is one.
func (s *watchStream) take() (resp kv.WatchResponse, ok bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return resp, false, kv.ErrStopped
	}
	if len(s.queue) == 0 || s.paused {
		return resp, false, nil
	}
	d := s.queue[0]
	s.charge(d.Bytes)
	s.unread.Sending(d.Bytes, d.Reserved)
	if events := d.Response.Events; len(events) > 0 {
		s.store.answered.Raise(events[len(events)-1].KV.ModRevision)
	}
	if d.Omits {
		d.Response.Complete = s.newOmittedReader(d.Response.Events).complete
	}
	s.queue[0] = watch.Delivery{}
	if s.queue = s.queue[1:]; len(s.queue) == 0 {
		s.queue = s.single[:0]
	}
	if d.Response.Compacted != 0 {
		s.forget(d.Response.ID)
	}
	s.taken += d.Bytes
	s.report()
	return d.Response, true, nil
}

// charge counts a response for the caller, and pauses the stream until the caller's share allows
// the next. To the hub the client is then a slow reader. s.mu is held.
func (s *watchStream) charge(bytes int) {
	wait := s.pacer.Charge(s.account, bytes)
	if wait == nil {
		return
	}
	s.paused = true
	go wait(s.open, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.paused = false
		s.wake()
	})
}

// wake makes Next check again.
func (s *watchStream) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// report passes taken on to the hub, once it is large enough. s.mu is held.
func (s *watchStream) report() {
	if bytes := s.taken; bytes >= s.hub.node.cfg.hooks.watches.ReportBytes() {
		s.taken = 0
		s.hub.put(func(now wire.Instant, m *watch.Hub) { m.Consumed(now, s.id, bytes) })
	}
}

// reserve is watch.Config.Reserve. After false, a goroutine waits for the memory.
func (s *watchStream) reserve(bytes int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.unread.Reserve(bytes) {
		return !s.closed
	}
	s.hub.running.Go(func() {
		granted, _ := s.unread.Await(s.open, bytes) // it fails only once the stream is closed
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.closed {
			granted.Release()
			return
		}
		s.unread.Grant(granted)
		s.hub.put(func(now wire.Instant, m *watch.Hub) { m.Granted(now, s.id) })
	})
	return false
}

// noteSent is called before Next waits. An API has then sent all that it has taken.
func (s *watchStream) noteSent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	if s.unread.Sent(); s.gaveBack {
		s.gaveBack = false
		s.hub.put(func(now wire.Instant, m *watch.Hub) { m.Granted(now, s.id) })
	}
}

// tickStreams lets each stream notice that its client does not read.
func (h *hub) tickStreams() {
	h.mu.Lock()
	streams := slices.Collect(maps.Values(h.streams))
	h.mu.Unlock()
	for _, s := range streams {
		s.tick()
	}
}

func (s *watchStream) tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.unread.Tick(func() (shared int) {
		for i := range s.queue {
			shared += s.queue[i].Bytes - s.queue[i].Reserved
		}
		return shared
	})
	if s.unread.MustGiveBack() {
		s.hub.put(s.giveBack)
	}
}

// giveBack returns the queue of a slow client to the hub, on whose goroutine it runs.
func (s *watchStream) giveBack(_ wire.Instant, m *watch.Hub) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := m.TakeBack(s.id, s.queue)
	if keep == len(s.queue) {
		return
	}
	for i := keep; i < len(s.queue); i++ {
		s.drop(&s.queue[i])
	}
	s.queue, s.gaveBack = slices.Delete(s.queue, keep, len(s.queue)), true
	s.unread.GaveBack()
	s.report()
	s.wake() // the client may have begun to wait
}

// drop accounts for a response that the client does not get. s.mu is held.
func (s *watchStream) drop(d *watch.Delivery) {
	s.taken += d.Bytes
	s.unread.Dropped(d.Reserved)
}

// deliver queues responses for the client.
func (s *watchStream) deliver(list []watch.Delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	for _, d := range list {
		if _, ok := s.watches[d.Response.ID]; !ok && d.Response.ID != 0 {
			s.drop(&d) // it was removed meanwhile
			continue
		}
		s.queue = append(s.queue, d)
	}
	if len(s.queue) > len(s.single) {
		clear(s.single[:]) // the queue has moved
	}
	s.report()
	s.wake()
}

// Close implements kv.WatchStream.
func (s *watchStream) Close() {
	s.hub.mu.Lock()
	delete(s.hub.streams, s.id)
	s.hub.mu.Unlock()
	s.hub.put(func(now wire.Instant, m *watch.Hub) { m.Close(now, s.id) })
	s.end()
}

// end closes the stream, and wakes all its waiting callers.
func (s *watchStream) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed, s.queue = true, nil
	s.counted.Release()
	for _, keys := range s.longKeys {
		keys.Release()
	}
	s.unread.Close()
	s.cancel()
	s.wake()
	if s.leaveContext != nil {
		s.leaveContext()
	}
}
