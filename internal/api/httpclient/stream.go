package httpclient

import (
	"context"
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// watchesMax limits the watches of a stream. Each has a connection.
const watchesMax = 1024

// stream is a kv.WatchStream with one HTTP request per watch. Each watch has a goroutine,
// which Close and the end of the stream's context stop.
type stream struct {
	client *Client
	// ctx is cancelled by Close, or with the error as its cause when a node permanently
	// refuses a watch.
	ctx    context.Context
	cancel context.CancelCauseFunc
	// out passes responses to Next. It has no buffer, so a watch continues once its
	// last response was taken.
	out     chan kv.WatchResponse
	running sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	last    kv.WatchID
	watches map[kv.WatchID]*watch
	// round is the running progress request; asked counts the calls of Progress that came
	// too late for it.
	round *round
	asked int
}

// Watch implements kv.Store. Its watches survive lost connections: they resume exactly
// after the last event, at any endpoint. Only Add reports that no endpoint can be
// reached. Once a watch is not allowed any more, Next returns kv.ErrPermissionDenied or
// kv.ErrUnauthenticated.
func (c *Client) Watch(ctx context.Context) (kv.WatchStream, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", kv.ErrTimeout, err)
	}
	s := &stream{
		client:  c,
		out:     make(chan kv.WatchResponse),
		watches: map[kv.WatchID]*watch{},
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	return s, nil
}

// Add implements kv.WatchStream. It returns once a node serves the watch, or refuses it
// as compacted.
func (s *stream) Add(req kv.WatchRequest) (kv.WatchID, error) {
	if s.ctx.Err() != nil {
		return 0, kv.ErrStopped
	}
	w := newWatch(s, &req)
	conn, err := w.open()
	if w.compacted != 0 {
		err = nil
	}
	if err == nil {
		err = s.join(w, conn)
	}
	if err != nil {
		w.cancel()
		if conn != nil {
			conn.close()
		}
		if s.ctx.Err() != nil {
			return 0, kv.ErrStopped
		}
		return 0, err
	}
	return w.id, nil
}

// join adds w, with its connection, to the stream's watches.
func (s *stream) join(w *watch, conn *connection) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return kv.ErrStopped
	case len(s.watches) == watchesMax:
		return fmt.Errorf("%w: the stream has %d watches, which is the most",
			kv.ErrTooManyRequests, watchesMax)
	}
	s.last++
	w.id, w.conn = s.last, conn
	s.watches[w.id] = w
	s.running.Go(func() { w.run(conn) })
	return nil
}

// Remove implements kv.WatchStream.
func (s *stream) Remove(id kv.WatchID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watches[id]
	if w == nil {
		return
	}
	delete(s.watches, id)
	w.cancel()
	s.leaveRound(w, kv.RevisionMax)
}

// Next implements kv.WatchStream.
func (s *stream) Next(ctx context.Context) (kv.WatchResponse, error) {
	for {
		if err := ctx.Err(); err != nil {
			return kv.WatchResponse{}, err
		}
		select {
		case resp := <-s.out:
			if s.wanted(&resp) {
				return resp, nil
			}
		case <-ctx.Done():
		case <-s.ctx.Done():
			if cause := context.Cause(s.ctx); isRefusal(cause) {
				return kv.WatchResponse{}, cause
			}
			return kv.WatchResponse{}, kv.ErrStopped
		}
	}
}

// wanted reports whether resp belongs to an open watch, and removes a watch that ends
// with it.
func (s *stream) wanted(resp *kv.WatchResponse) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if resp.ID == 0 {
		return true
	}
	w := s.watches[resp.ID]
	if w != nil && resp.Compacted != 0 {
		delete(s.watches, resp.ID)
		s.leaveRound(w, kv.RevisionMax)
	}
	return w != nil
}

// Close implements kv.WatchStream. It waits until all requests have ended.
func (s *stream) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.cancel(nil)
	s.running.Wait()
}

// deliver hands resp to Next, unless ctx ends before.
func (s *stream) deliver(ctx context.Context, resp kv.WatchResponse) {
	select {
	case s.out <- resp:
	case <-ctx.Done():
	}
}
