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

	"github.com/miruvor/miruvor/internal/api/kvjson"
	"github.com/miruvor/miruvor/internal/kv"
)

// watchBufferMax is the size from which on the buffer is written, and the memory that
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
	// from is the ID from which an EventSource resumes, 0 once the stream has sent one.
	// By WHATWG HTML, 9.2.6, it forgets its own at the first empty line of a stream
	// before that, and would miss events the next time.
	from kv.Revision

	heartbeat time.Duration
	// written is the time of the last write, told the time of the last message.
	written, told time.Time
	// progressPause is the time without messages after which progress is requested, 0
	// for never; asked means that the request is pending.
	progressPause time.Duration
	asked         bool
	// wait ends no later than the next of these is due.
	wait bounded

	buf    []byte
	events prometheus.Counter
}

func newWatcher(
	a *api, w http.ResponseWriter, stream kv.WatchStream, req *watchRequest,
) *watcher {
	now := time.Now()
	s := &watcher{
		w:             w,
		rc:            http.NewResponseController(w),
		stream:        stream,
		ndjson:        req.ndjson,
		next:          req.From,
		heartbeat:     a.heartbeat,
		written:       now,
		told:          now,
		progressPause: req.progressPause,
		events:        a.metrics.watchEvents,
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
		if !s.sayProgress(s.next - 1) {
			return nil
		}
	case s.mayAsk():
		s.ask()
	}
	defer s.wait.end()
	for {
		resp, err := s.await(ctx)
		switch {
		case errors.Is(err, errQuiet):
			if !s.breakSilence() {
				return nil
			}
		case err != nil:
			return s.end(ctx, r, err)
		case !s.say(&resp):
			return nil
		}
	}
}

// errQuiet ends a wait without messages.
var errQuiet = errors.New("nothing happened")

// await waits for the next response, or until something must be sent anyway.
func (s *watcher) await(ctx context.Context) (kv.WatchResponse, error) {
	until := s.written.Add(s.heartbeat)
	if due := s.told.Add(s.progressPause); s.mayAsk() && due.Before(until) {
		until = due
	}
	s.wait.set(ctx, until)
	resp, err := s.stream.Next(s.wait.ctx)
	if err != nil && ctx.Err() == nil && s.wait.ctx.Err() != nil {
		return resp, errQuiet
	}
	return resp, err
}

// bounded is a context with a deadline, reused unless the deadline would be too late.
// It may be too early: the caller then checks what is due, and waits again.
type bounded struct {
	ctx    context.Context
	cancel context.CancelFunc
	until  time.Time
}

// set makes b end at until, or before.
func (b *bounded) set(ctx context.Context, until time.Time) {
	if b.ctx == nil || b.ctx.Err() != nil || until.Before(b.until) {
		b.end()
		b.ctx, b.cancel = context.WithDeadline(ctx, until)
		b.until = until
	}
}

func (b *bounded) end() {
	if b.cancel != nil {
		b.cancel()
	}
}

// breakSilence sends the messages that are due without events, and reports whether the
// client still receives.
func (s *watcher) breakSilence() bool {
	now := time.Now()
	if s.mayAsk() && now.Sub(s.told) >= s.progressPause {
		s.ask()
	}
	if now.Sub(s.written) < s.heartbeat {
		return true
	}
	if s.ndjson {
		s.buf = append(s.buf[:0], "{}\n"...)
	} else {
		s.buf = append(s.nameID(append(s.buf[:0], ":\n"...), 0), '\n')
	}
	return s.flush()
}

func (s *watcher) mayAsk() bool { return s.progressPause > 0 && !s.asked }

func (s *watcher) ask() {
	s.asked = true
	s.stream.Progress()
}

// say sends the messages for resp, one for each revision, and reports whether the watch
// continues.
func (s *watcher) say(resp *kv.WatchResponse) bool {
	switch {
	case resp.Compacted != 0:
		s.buf = s.begin(s.buf[:0], "compacted", 0)
		s.buf = s.finish(kvjson.AppendCompacted(s.buf, resp.Compacted))
		s.flush()
		return false
	case resp.ID == 0:
		s.asked = false
		return s.sayProgress(resp.Revision)
	case len(resp.Events) == 0:
		return true
	}
	return s.sayEvents(resp.Events)
}

func (s *watcher) sayEvents(events []kv.Event) bool {
	s.events.Add(float64(len(events)))
	s.buf = s.buf[:0]
	for len(events) > 0 {
		revision, n := events[0].KV.ModRevision, 1
		for n < len(events) && events[n].KV.ModRevision == revision {
			n++
		}
		buf := kvjson.AppendChanges(s.begin(s.buf, "", revision), revision, events[:n], s.drain)
		if buf == nil || s.drain(s.finish(buf)) == nil {
			return false
		}
		s.next = revision + 1
		events = events[n:]
	}
	s.told = time.Now()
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

// sayProgress sends that the client has all events up to revision. A watch from a
// future revision gets an ID right before its start, where its client then resumes.
func (s *watcher) sayProgress(revision kv.Revision) bool {
	s.next = max(s.next, revision+1)
	s.buf = s.begin(s.buf[:0], "progress", s.next-1)
	s.buf = s.finish(kvjson.AppendProgress(s.buf, revision))
	s.told = time.Now()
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
	buf = s.nameID(buf, id)
	if name != "" {
		buf = append(buf, "event: "...)
		buf = append(buf, name...)
		buf = append(buf, '\n')
	}
	return append(buf, "data: "...)
}

// nameID appends an ID: instead of 0, the one that the client must keep, if any.
func (s *watcher) nameID(buf []byte, id kv.Revision) []byte {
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
	// A writer without a connection, as in tests, refuses deadlines.
	_ = s.rc.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	_, err := s.w.Write(s.buf)
	return err == nil
}

// flush writes the buffer and sends it at once.
func (s *watcher) flush() bool {
	taken := s.write() && s.rc.Flush() == nil
	s.written = time.Now()
	if cap(s.buf) > watchBufferMax {
		s.buf = nil
	}
	return taken
}
