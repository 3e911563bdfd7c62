package nodelog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// plain is a log's form without the time.
func plain(w io.Writer) slog.Handler {
	return slog.NewTextHandler(w, &slog.HandlerOptions{
		ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	})
}

// reader is who reads a log. It stalls while turn has its token, and fails with err
// once it has taken room bytes, if that is not nil.
type reader struct {
	turn chan struct{}
	mu   sync.Mutex
	got  bytes.Buffer
	err  error
	room int
}

func newReader() *reader { return &reader{turn: make(chan struct{}, 1)} }

func (r *reader) stall() { r.turn <- struct{}{} }
func (r *reader) goOn()  { <-r.turn }

func (r *reader) Write(p []byte) (int, error) {
	r.stall()
	defer r.goOn()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		n := min(r.room, len(p))
		r.room -= n
		r.got.Write(p[:n])
		return n, r.err
	}
	return r.got.Write(p)
}

func (r *reader) fail(err error, room int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err, r.room = err, room
}

func (r *reader) read() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.got.Reset()
	return r.got.String()
}

// dropped is what the metric says, by its cause.
func dropped(t *testing.T, l *Log) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(l)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]float64{}
	for _, m := range families[0].GetMetric() {
		found[label(m)] = m.GetCounter().GetValue()
	}
	return found
}

func label(m *dto.Metric) string { return m.GetLabel()[0].GetValue() }

const missing = `level=WARN msg="lines are missing here: the log could not be written" lines=`

func TestAReaderThatStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		l := New(r, plain)
		fmt.Fprintln(l, "before")
		synctest.Wait()
		r.stall()
		begin := time.Now()
		text := strings.Repeat("x", 1023) + "\n"
		const lines = 2000
		for range lines {
			if n, err := io.WriteString(l, text); n != len(text) || err != nil {
				t.Fatal(n, err)
			}
			synctest.Wait()
		}
		if took := time.Since(begin); took != 0 {
			t.Errorf("who logs waited for %v", took)
		}
		r.goOn()
		synctest.Wait()
		// One is being written, the others fill the queue.
		const kept = 1 + queueBytesMax/1024
		want := "before\n" + strings.Repeat(text, kept) + missing + fmt.Sprint(lines-kept) + "\n"
		if got := r.read(); got != want {
			t.Errorf("got %d bytes, want %d; they end in %q",
				len(got), len(want), got[len(got)-99:])
		}
		if got := dropped(t, l)["unread"]; got != lines-kept {
			t.Errorf("%v are counted", got)
		}
		l.Close()
	})
}

func TestAReaderThatGoesAndComesBack(t *testing.T) {
	for _, err := range []error{syscall.EPIPE, syscall.ENOSPC, syscall.EBADF, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			r := newReader()
			l := New(r, plain)
			r.fail(err, 3)
			fmt.Fprintln(l, "first")
			fmt.Fprintln(l, "second")
			synctest.Wait()
			r.fail(nil, 0)
			// Nothing else has to happen for it to be said.
			time.Sleep(retryInterval)
			synctest.Wait()
			fmt.Fprintln(l, "third")
			l.Close()
			want := "fir\n" + missing + "2\nthird\n"
			if got := r.read(); got != want {
				t.Errorf("%v: got %q, want %q", err, got, want)
			}
		})
	}
}

// impatient is a descriptor that somebody made non-blocking: it takes two bytes at a time.
type impatient struct{ strings.Builder }

func (w *impatient) Write(p []byte) (int, error) {
	if len(p) <= 2 {
		return w.Builder.Write(p)
	}
	n, _ := w.Builder.Write(p[:2])
	return n, syscall.EAGAIN
}

func TestADescriptorThatDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &impatient{}
		l := New(w, plain)
		fmt.Fprintln(l, "a line")
		l.Close()
		if w.String() != "a line\n" {
			t.Errorf("got %q", w)
		}
	})
}

func TestTheEndDoesNotWaitForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		l := New(r, plain)
		r.stall()
		fmt.Fprintln(l, "the last")
		begin := time.Now()
		l.Close()
		if took := time.Since(begin); took != closeStallTimeout {
			t.Errorf("it took %v", took)
		}
		r.goOn()
		<-l.done
	})
}

// slow takes a line every half of a second.
type slow struct{ lines int }

func (w *slow) Write(p []byte) (int, error) {
	<-time.After(closeStallTimeout / 2)
	w.lines++
	return len(p), nil
}

func TestTheEndWaitsWhileSomebodyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &slow{}
		l := New(w, plain)
		for range 8 {
			fmt.Fprintln(l, "a line")
		}
		l.Close()
		if w.lines != 8 {
			t.Errorf("%d lines were written", w.lines)
		}
	})
}

func TestAStatusLineIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		l := New(r, plain)
		fmt.Fprint(l, "1 of 3")
		fmt.Fprint(l, "\r2 of 3")
		synctest.Wait()
		r.fail(errors.New("gone"), 0)
		fmt.Fprint(l, "\r3 of 3")
		synctest.Wait()
		r.fail(nil, 0)
		l.Close()
		if got, want := r.read(), "1 of 3\r2 of 3\n"+missing+"1\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
