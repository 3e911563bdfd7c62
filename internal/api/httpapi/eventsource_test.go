package httpapi_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// eventSource behaves like a browser's EventSource (WHATWG HTML, 9.2).
type eventSource struct {
	transport http.RoundTripper
	url       string
	lastID    string
	pause     time.Duration
	// wait is time.Sleep, with virtual time.
	wait func(time.Duration)
	// dispatch gets each event, and returns false to close the source.
	dispatch func(name, data string) bool
}

// errGaveUp means that the connection failed for good.
var errGaveUp = errors.New("the EventSource gave up")

// run reconnects until dispatch returns false, or a response makes it give up.
func (s *eventSource) run() error {
	s.pause = 3 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	for range 20 {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Accept", "text/event-stream")
		req.Header.Set("Cache-Control", "no-store")
		if s.lastID != "" {
			req.Header.Set("Last-Event-ID", s.lastID)
		}
		resp, err := s.transport.RoundTrip(req)
		if err == nil {
			if resp.StatusCode != http.StatusOK ||
				resp.Header.Get("Content-Type") != "text/event-stream" {
				resp.Body.Close()
				return errGaveUp
			}
			goOn := s.read(resp.Body)
			resp.Body.Close()
			if !goOn {
				return nil
			}
		}
		s.wait(s.pause)
	}
	return errors.New("the EventSource gets nowhere")
}

// read interprets a stream (9.2.6) and returns false once dispatch has enough.
func (s *eventSource) read(body io.Reader) bool {
	var name, id string
	var data []string
	for lines := bufio.NewScanner(body); lines.Scan(); {
		field, value, _ := strings.Cut(lines.Text(), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case lines.Text() == "":
			s.lastID = id
			if len(data) > 0 && !s.dispatch(name, strings.Join(data, "\n")) {
				return false
			}
			name, data = "", nil
		case field == "event":
			name = value
		case field == "data":
			data = append(data, value)
		case field == "id":
			id = value
		case field == "retry":
			if n, err := strconv.Atoi(value); err == nil {
				s.pause = time.Duration(n) * time.Millisecond
			}
		}
	}
	return true
}

// TestEventSourceOutlivesTrouble: an EventSource gets the reason if its node has no
// leader or is overloaded, and retries until it succeeds.
func TestEventSourceOutlivesTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := kvfake.New()
		if _, err := kv.Put(t.Context(), fake, kv.PutRequest{Key: []byte("a")}); err != nil {
			t.Fatal(err)
		}
		store := &faultyStore{Store: fake}
		p := newPipes(t)
		p.serve("node:80", store)
		troubles := []string{
			"not_ready", "no_leader", "too_many_requests", "timeout", "stopped", "unknown",
		}
		begin := time.Now()
		source := &eventSource{
			transport: p.transport(), url: "http://node/v1/watch?revision=2", wait: time.Sleep,
		}
		source.dispatch = func(name, data string) bool {
			if len(troubles) == 0 {
				if name != "" || !strings.Contains(data, `"key":"a"`) {
					t.Errorf("at last, %s: %s", name, data)
				}
				return false
			}
			code := strings.Replace(troubles[0], "unknown", "internal", 1)
			if name != "problem" || !strings.Contains(data, `"code":"`+code+`"`) {
				t.Errorf("of %s it is told %s: %s", code, name, data)
			}
			if troubles = troubles[1:]; len(troubles) > 0 {
				store.failWith(t, troubles[0], false)
			} else {
				store.err = nil
			}
			return true
		}
		store.failWith(t, troubles[0], false)
		if err := source.run(); err != nil {
			t.Errorf("%v, with %d troubles to come", err, len(troubles))
		}
		if took := time.Since(begin); took > 10*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// TestEventSourceKeepsItsPlace: an EventSource that resumes gets only signs of life
// until the node stops. The next time it still resumes from the same revision.
func TestEventSourceKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := kvfake.New()
		load(t, fake, 3)
		p := newPipes(t)
		server, _ := p.serve("node:80", fake)
		time.AfterFunc(time.Minute, func() {
			_ = server.Shutdown(t.Context())
			load(t, fake, 1)
			p.serve("node:80", fake)
		})
		var told []string
		source := &eventSource{
			transport: p.transport(), url: "http://node/v1/watch", lastID: "4",
			wait: time.Sleep,
			dispatch: func(name, data string) bool {
				told = append(told, name)
				return name != ""
			},
		}
		if err := source.run(); err != nil || source.lastID != "5" {
			t.Errorf("%v, it was told %q, and is at %s", err, told, source.lastID)
		}
	})
}

// TestEventSourceHearsOfCompaction: an EventSource that resumes from a compacted
// revision gets the compacted one, so that it notices the gap. For a permanent error it
// gets a status, and gives up.
func TestEventSourceHearsOfCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := kvfake.New()
		load(t, fake, 5)
		if _, err := fake.Compact(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		p := newPipes(t)
		p.serve("node:80", fake)
		var told []string
		source := &eventSource{
			transport: p.transport(), url: "http://node/v1/watch", lastID: "2",
			wait: time.Sleep,
			dispatch: func(name, data string) bool {
				told = append(told, name+" "+data)
				return len(told) < 2
			},
		}
		if err := source.run(); err != nil {
			t.Error(err)
		}
		const want = `compacted {"compacted":4}`
		if len(told) != 2 || told[0] != want || told[1] != want {
			t.Errorf("it was told %q", told)
		}
		source.url = "http://node/v1/watch?colour=red"
		if err := source.run(); !errors.Is(err, errGaveUp) {
			t.Errorf("of a mistake of its page it made %v", err)
		}
	})
}

// TestEventSourceDoesNotFillTheLog: an EventSource reconnects every second while its
// page is open. Only unexpected errors are logged.
func TestEventSourceDoesNotFillTheLog(t *testing.T) {
	store := &faultyStore{Store: kvfake.New()}
	var logged strings.Builder
	handler := httpapi.New(store, httpapi.Options{
		Logger: slog.New(slog.NewTextHandler(&logged, nil)),
	})
	for trouble, lines := range map[string]int{"no_leader": 0, "timeout": 0, "unknown": 1} {
		logged.Reset()
		store.failWith(t, trouble, false)
		r := httptest.NewRequest(http.MethodGet, "/v1/watch?revision=2", nil)
		r.Header.Set("Accept", "text/event-stream")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if n := strings.Count(logged.String(), "\n"); n != lines || w.Code != http.StatusOK {
			t.Errorf("%s: status %d, the log has %q", trouble, w.Code, logged.String())
		}
	}
}
