package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// watchBufferMax is the size at which the buffer is written, and the memory that
// is kept for the next messages.
const watchBufferMax = 64 << 10

// watcher is a running watch. Its messages are kvjson's: the data of a server-sent
// event, or a line of NDJSON. The ID of an event is the revision up to which the client
// has all events.
type watcher struct {
	w      http.ResponseWriter
	rc     *http.ResponseController
	stream kv.WatchStream
	ndjson bool
	// next is the first revision that was not sent yet.
	next kv.Revision
	// from is the ID from which an EventSource has resumed, 0 once the stream has sent an ID. The
	// first message repeats it: an empty line before any ID makes the EventSource forget its own
	// (WHATWG HTML, 9.2.6), and it would miss events when it resumes again.
	from kv.Revision

	heartbeat time.Duration
	// lastWrite includes heartbeats, and lastMessage does not.
	lastWrite, lastMessage time.Time
	// progressInterval is the time without messages after which progress is requested, 0
	// for never; asked means that the request is pending.
	progressInterval time.Duration
	asked            bool

	buf    []byte
	events prometheus.Counter
}

func newWatcher(
	a *api, w http.ResponseWriter, stream kv.WatchStream, req *watchRequest,
) *watcher {
	now := time.Now()
	s := &watcher{
		w:                w,
		rc:               http.NewResponseController(w),
		stream:           stream,
		ndjson:           req.ndjson,
		next:             req.From,
		heartbeat:        a.heartbeat,
		lastWrite:        now,
		lastMessage:      now,
		progressInterval: req.progressInterval,
		events:           a.metrics.watchEvents,
	}
	if req.resumed {
		s.from = req.From - 1
	}
	return s
}

// run sends the messages of the stream until ctx or the stream ends, or the client
// stops receiving. If the watch starts now, at a revision that the client does not
// know, it sends that first.
func (s *watcher) run(ctx context.Context, r *http.Request, fromNow bool) error {
	switch {
	case fromNow:
		if !s.sendProgress(s.next - 1) {
			return nil
		}
	case s.mayAsk():
		s.ask()
	}
	for {
		resp, err := s.await(ctx)
		switch {
		case errors.Is(err, errIdle):
			if !s.keepAlive() {
				return nil
			}
		case err != nil:
			return s.end(ctx, r, err)
		case !s.send(&resp):
			return nil
		}
	}
}

// errIdle ends a wait without messages.
var errIdle = errors.New("nothing happened")

// await waits for the next response, or until something must be sent anyway.
func (s *watcher) await(ctx context.Context) (kv.WatchResponse, error) {
	until := s.lastWrite.Add(s.heartbeat)
	if due := s.lastMessage.Add(s.progressInterval); s.mayAsk() && due.Before(until) {
		until = due
	}
	wait, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	resp, err := s.stream.Next(wait)
	if err != nil && ctx.Err() == nil && wait.Err() != nil {
		return resp, errIdle
	}
	return resp, err
}

// keepAlive sends the messages that are due without events, and reports whether the
// client still receives.
func (s *watcher) keepAlive() bool {
	now := time.Now()
	if s.mayAsk() && now.Sub(s.lastMessage) >= s.progressInterval {
		s.ask()
	}
	if now.Sub(s.lastWrite) < s.heartbeat {
		return true
	}
	if s.ndjson {
		s.buf = append(s.buf[:0], "{}\n"...)
	} else {
		s.buf = append(s.appendID(append(s.buf[:0], ":\n"...), 0), '\n')
	}
	return s.flush()
}

func (s *watcher) mayAsk() bool { return s.progressInterval > 0 && !s.asked }

func (s *watcher) ask() {
	s.asked = true
	s.stream.Progress()
}

// send sends the messages for resp, one for each revision, and reports whether the watch
// continues.
func (s *watcher) send(resp *kv.WatchResponse) bool {
	switch {
	case resp.Compacted != 0:
		s.buf = s.begin(s.buf[:0], "compacted", 0)
		s.buf = s.finish(kvjson.AppendCompacted(s.buf, resp.Compacted))
		s.flush()
		return false
	case resp.ID == 0:
		s.asked = false
		return s.sendProgress(resp.Revision)
	case len(resp.Events) == 0:
		return true
	}
	return s.sendEvents(resp)
}

func (s *watcher) sendEvents(resp *kv.WatchResponse) bool {
	events := resp.Events
	appendEvent := func(buf []byte, e *kv.Event) []byte {
		if buf = s.drain(buf); buf == nil {
			return nil
		}
		if e.Omitted > 0 {
			var err error
			if e, err = resp.Complete(e); err != nil {
				// No reason fits amid a message. The client resumes, and learns of one that lasts.
				panic(http.ErrAbortHandler)
			}
		}
		return kvjson.AppendEvent(buf, e, s.drainAmidValue)
	}
	s.events.Add(float64(len(events)))
	s.buf = s.buf[:0]
	for len(events) > 0 {
		revision, n := events[0].KV.ModRevision, 1
		for n < len(events) && events[n].KV.ModRevision == revision {
			n++
		}
		buf := kvjson.AppendChanges(s.begin(s.buf, "", revision), revision, events[:n], appendEvent)
		if buf == nil || s.drain(s.finish(buf)) == nil {
			return false
		}
		s.next = revision + 1
		events = events[n:]
	}
	s.lastMessage = time.Now()
	return s.flush()
}

// drain makes buf the buffer, and writes and empties it if it is full. It returns the buffer, or
// nil if the client no longer receives.
func (s *watcher) drain(buf []byte) []byte {
	if s.buf = buf; len(buf) >= watchBufferMax {
		if !s.write() {
			return nil
		}
		s.buf = buf[:0]
	}
	return s.buf
}

// drainAmidValue is a kvjson.Drain.
func (s *watcher) drainAmidValue(buf []byte) []byte {
	if buf = s.drain(buf); buf == nil {
		panic(http.ErrAbortHandler)
	}
	return buf
}

// sendProgress sends that the client has all events up to revision. A watch from a
// future revision gets an ID right before its start, where its client then resumes.
func (s *watcher) sendProgress(revision kv.Revision) bool {
	s.next = max(s.next, revision+1)
	s.buf = s.begin(s.buf[:0], "progress", s.next-1)
	s.buf = s.finish(kvjson.AppendProgress(s.buf, revision))
	s.lastMessage = time.Now()
	return s.flush()
}

// end sends the reason for the end, if the client still receives. A stopping node is no
// error.
func (s *watcher) end(ctx context.Context, r *http.Request, err error) error {
	if r.Context().Err() != nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	p, _ := problemOf(r, err)
	message, failed := json.Marshal(map[string]kvjson.Problem{"error": p})
	if failed != nil {
		panic(failed) // a struct of strings always has a JSON form
	}
	s.buf = s.finish(append(s.begin(s.buf[:0], "problem", 0), message...))
	s.flush()
	if errors.Is(err, kv.ErrStopped) {
		return nil
	}
	return err
}

// begin appends the head of a message: its name, if it has one, and its ID, unless that
// is 0.
func (s *watcher) begin(buf []byte, name string, id kv.Revision) []byte {
	if s.ndjson {
		return buf
	}
	buf = s.appendID(buf, id)
	if name != "" {
		buf = append(buf, "event: "...)
		buf = append(buf, name...)
		buf = append(buf, '\n')
	}
	return append(buf, "data: "...)
}

// appendID appends the line with an ID. For 0 it appends s.from, if that is set.
func (s *watcher) appendID(buf []byte, id kv.Revision) []byte {
	id = cmp.Or(id, s.from)
	s.from = 0
	if id == 0 {
		return buf
	}
	buf = strconv.AppendInt(append(buf, "id: "...), int64(id), 10)
	return append(buf, '\n')
}

func (s *watcher) finish(buf []byte) []byte {
	if s.ndjson {
		return append(buf, '\n')
	}
	return append(buf, "\n\n"...)
}

// write writes the buffer, and reports whether the client still receives.
func (s *watcher) write() bool {
	_, err := s.w.Write(s.buf)
	return err == nil
}

// flush writes the buffer and sends it at once.
func (s *watcher) flush() bool {
	ok := s.write() && s.rc.Flush() == nil
	s.lastWrite = time.Now()
	if cap(s.buf) > watchBufferMax {
		s.buf = nil
	}
	return ok
}
