package httpclient

import (
	"context"
	"net/http"
	"net/url"

	"github.com/miruvor/miruvor/internal/kv"
)

// round is a request for progress: every watch that existed at its start must reach
// target. The nodes of open connections are asked to send their progress at once;
// connections that are opened later send it anyway.
type round struct {
	// target is a revision that was current after the request, 0 until that is known.
	target kv.Revision
	// left are the watches that have not reached target yet.
	left map[kv.WatchID]bool
	// reached is the lowest revision reported so far, RevisionMax at first.
	reached kv.Revision
	// answers is how many calls of Progress wait for it.
	answers int
}

// Progress implements kv.WatchStream.
func (s *stream) Progress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.asked++
	if s.round == nil {
		s.beginRound()
	}
}

// beginRound starts a round for all calls of Progress so far. The stream is locked.
func (s *stream) beginRound() {
	r := &round{left: map[kv.WatchID]bool{}, reached: kv.RevisionMax, answers: s.asked}
	s.round, s.asked = r, 0
	for id, w := range s.watches {
		if !w.ended {
			r.left[id] = true
		}
	}
	s.running.Go(func() { s.askAll(r) })
}

// askAll requests the progress of all watches of a round.
func (s *stream) askAll(r *round) {
	target := s.current()
	s.mu.Lock()
	r.target = target
	var open []*connection
	for id := range r.left {
		if conn := s.watches[id].conn; conn != nil {
			conn.round = r
			open = append(open, conn)
		}
	}
	s.endRound()
	s.mu.Unlock()
	for _, conn := range open {
		s.client.askProgress(s.ctx, conn)
	}
}

// askProgress asks the node for progress on conn. If it does not know the watch, as
// when another node got the request, a new connection is opened.
func (c *Client) askProgress(ctx context.Context, conn *connection) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	_, err := c.attempt(ctx, conn.endpoint, &call{
		method: http.MethodPost, path: "/v1/watch/" + url.PathEscape(conn.name) + "/progress",
	})
	if err != nil {
		conn.cancel(errReopen)
	}
}

// opened records w's current connection, nil if it has none. It reports whether that must
// be asked for progress, because a round began meanwhile.
func (s *stream) opened(w *watch, conn *connection) (ask bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.conn = conn
	r := s.round
	return conn != nil && r != nil && r.target != 0 && r.left[w.id] && conn.round != r
}

// targeted returns the running round if its target is known, otherwise nil. A connection
// that is opened from now on answers that round by itself.
func (s *stream) targeted() *round {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.round == nil || s.round.target == 0 {
		return nil
	}
	return s.round
}

// progressed records that w has sent all events up to revision.
func (s *stream) progressed(w *watch, revision kv.Revision) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.round; r != nil && r.target != 0 && revision >= r.target {
		s.leaveRound(w, revision)
	}
}

// end records that w has ended.
func (s *stream) end(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.ended = true
	s.leaveRound(w, kv.RevisionMax)
}

// leaveRound records that w has reached revision; RevisionMax means that w has ended.
// s.mu is held.
func (s *stream) leaveRound(w *watch, revision kv.Revision) {
	if r := s.round; r != nil && r.left[w.id] {
		delete(r.left, w.id)
		r.reached = min(r.reached, revision)
		if r.target != 0 {
			s.endRound()
		}
	}
}

// endRound sends the result of the round if no watch is missing. It comes after all
// earlier events of the watches. The stream must be locked.
func (s *stream) endRound() {
	r := s.round
	if len(r.left) > 0 || s.closed {
		return
	}
	if r.reached == kv.RevisionMax {
		r.reached = r.target
	}
	s.running.Go(func() {
		for range r.answers {
			s.deliver(s.ctx, kv.WatchResponse{Revision: r.reached})
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.round = nil; s.asked > 0 && !s.closed {
			s.beginRound()
		}
	})
}

// current returns the cluster's revision, 0 if the stream ends before it is known.
func (s *stream) current() kv.Revision {
	var pause backoff
	for {
		resp, err := s.client.Range(s.ctx, kv.RangeRequest{Range: kv.PointRange([]byte{0})})
		if err == nil || !pause.wait(s.ctx) {
			return resp.Revision
		}
	}
}
