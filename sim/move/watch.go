package move

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// hubStream is a kv.WatchStream with one watch, on a node's hub.
type hubStream struct {
	p             *process
	hub           sim.Stream
	queue         []watch.Delivery
	begun, closed bool
	err           error
}

func (p *process) Watch(context.Context) (kv.WatchStream, error) {
	p.w.await(forever, p.node.Serves)
	return &hubStream{p: p}, nil
}

func (s *hubStream) Add(req kv.WatchRequest) (kv.WatchID, error) {
	w, hub := s.p.w, s.p.node.WatchIn(s.p.tenant, s, req)
	s.hub, s.begun = hub, false
	s.p.streams++
	w.spawn(s.p, func() { // not in Close, which package follow calls in the order of a map
		w.await(forever, func() bool { return s.closed })
		hub.Close()
		s.p.streams--
	})
	if w.await(forever, func() bool { return s.begun || s.closed }); s.closed {
		return 0, kv.ErrStopped
	}
	return 1, s.err
}

func (s *hubStream) Next(context.Context) (kv.WatchResponse, error) {
	if s.p.w.await(forever, func() bool { return len(s.queue) > 0 || s.closed }); s.closed {
		return kv.WatchResponse{}, kv.ErrStopped
	}
	d := s.queue[0]
	s.queue = s.queue[1:]
	s.hub.Consumed(d.Bytes)
	return d.Response, nil
}

func (s *hubStream) Begun(_ kv.WatchID, err error) { s.begun, s.err = true, err }
func (s *hubStream) Deliver(d watch.Delivery)      { s.queue = append(s.queue, d) }
func (s *hubStream) Progress()                     { s.hub.Progress() }
func (s *hubStream) Remove(kv.WatchID)             { s.Close() }
func (s *hubStream) Close()                        { s.closed = true }

// remoteWatch is a watch of all keys from outside of a process. It implements follow.Stream.
type remoteWatch struct {
	p      *process
	server *task
	// stream is nil until the watch has begun.
	stream kv.WatchStream
	queue  []kv.WatchResponse
	closed bool
	// isCut reports whether the connection is lost.
	isCut func() bool
}

func (p *process) watchFrom(from kv.Revision, isCut func() bool) *remoteWatch {
	r := &remoteWatch{p: p, isCut: isCut}
	r.server = p.w.spawn(p, func() { r.serve(from) })
	return r
}

func (r *remoteWatch) serve(from kv.Revision) {
	w := r.p.w
	stream, err := r.p.front().Watch(w.ctx)
	if err != nil {
		return
	}
	defer stream.Close()
	if _, err := stream.Add(kv.WatchRequest{From: from, PrevKV: true}); err != nil {
		return
	}
	for r.stream = stream; !r.closed; {
		resp, err := stream.Next(w.ctx)
		if err != nil {
			return
		}
		if !w.calm && len(resp.Events) > 0 && w.oneIn(10) {
			w.sleep(w.upTo(300 * time.Millisecond))
		}
		r.queue = append(r.queue, resp)
	}
}

func (r *remoteWatch) Next(wait time.Duration) (resp kv.WatchResponse, err error) {
	r.p.w.await(wait, func() bool { return len(r.queue) > 0 || r.server.ended })
	if r.server.ended || r.isCut() {
		return resp, kv.ErrStopped
	}
	if len(r.queue) > 0 {
		resp, r.queue = r.queue[0], r.queue[1:]
	}
	if resp.Compacted != 0 {
		return kv.WatchResponse{}, kv.ErrCompacted
	}
	return resp, nil
}

func (r *remoteWatch) Progress() {
	if r.stream != nil {
		r.p.w.spawn(r.p, r.stream.Progress)
	}
}

func (r *remoteWatch) Close() {
	if r.closed = true; r.stream != nil {
		r.stream.Close()
	}
}
