//go:build unix

package process

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// waiter is a node that waits for others until it is ready, and may hang.
type waiter struct {
	mu     sync.Mutex
	status kv.Status
	hung   chan struct{}
}

func (p *waiter) Status(context.Context) (kv.Status, error) {
	p.mu.Lock()
	hung, status := p.hung, p.status
	p.mu.Unlock()
	if hung != nil {
		<-hung
	}
	return status, nil
}

func (p *waiter) set(status kv.Status, hung chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status, p.hung = status, hung
}

// told collects the messages to systemd.
type told struct {
	mu    sync.Mutex
	lines []string
}

func (l *told) hear(message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, strings.Split(message, "\n")...)
}

// after lets time pass and returns the messages of that time, each line once.
func (l *told) after(d time.Duration) string {
	<-time.After(d)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.lines
	l.lines = nil
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), ", ")
}

func TestWhatSystemdIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		heard, node := &told{}, &waiter{}
		s := &Systemd{
			send: heard.hear, watchdog: 3 * time.Second, ready: "clients at a",
			ended: make(chan struct{}),
		}
		defer s.Start()()
		expect := func(after time.Duration, want string) {
			t.Helper()
			if got := heard.after(after); got != want {
				t.Errorf("it hears %q, want %q", got, want)
			}
		}
		// It does not report ready however long it takes to open its data.
		expect(extendPause-time.Second, "")
		expect(2*time.Second, "EXTEND_TIMEOUT_USEC=30000000, STATUS=opening the data")
		expect(2*startMax, "EXTEND_TIMEOUT_USEC=30000000")
		node.set(kv.Status{Waiting: "n2 to start"}, nil)
		s.SetNode(node)
		expect(time.Second, "READY=1, STATUS=waiting for n2 to start, WATCHDOG=1")
		node.set(kv.Status{Ready: true}, nil)
		expect(2*time.Second, "STATUS=ready: clients at a, WATCHDOG=1")
		expect(time.Minute, "WATCHDOG=1")
		hung := make(chan struct{})
		node.set(kv.Status{Ready: true}, hung)
		expect(time.Second, "")
		expect(time.Minute, "")
		node.set(kv.Status{Ready: true}, nil)
		close(hung)
		expect(time.Second, "WATCHDOG=1")
		node.set(kv.Status{Findings: []kv.Finding{{Kind: health.WorkerStuck, Unready: true}}}, nil)
		expect(time.Minute, "")
		node.set(kv.Status{Ready: true}, nil)
		expect(2*time.Second, "WATCHDOG=1")
		s.NotifyStopping()
		node.set(kv.Status{Waiting: "leaders"}, nil)
		expect(time.Minute, "STATUS=stopping: requests under way end, and others take the lead, "+
			"STOPPING=1, WATCHDOG=1")
	})
}

func TestAFirstNodeIsNotKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		heard, node := &told{}, &waiter{}
		node.set(kv.Status{Waiting: "n2 to start"}, nil)
		s := &Systemd{send: heard.hear, ended: make(chan struct{})}
		defer s.Start()()
		s.SetNode(node)
		if got := heard.after(startMax - time.Second); strings.Contains(got, "READY") {
			t.Errorf("it hears %q", got)
		}
		if got := heard.after(time.Minute); got != "READY=1" {
			t.Errorf("it hears %q", got)
		}
	})
}

func TestTheEnvironmentOfSystemd(t *testing.T) {
	for env, want := range map[string]struct {
		sends    bool
		watchdog time.Duration
	}{
		"":                                       {},
		"NOTIFY_SOCKET=/run/x":                   {sends: true},
		"NOTIFY_SOCKET=vsock:2:1":                {},
		"NOTIFY_SOCKET=@x":                       {sends: true},
		"WATCHDOG_USEC=5000000":                  {},
		"NOTIFY_SOCKET=@x WATCHDOG_USEC=5000000": {true, 5 * time.Second},
		"NOTIFY_SOCKET=@x WATCHDOG_USEC=5000000 WATCHDOG_PID=1": {sends: true},
		"NOTIFY_SOCKET=@x WATCHDOG_USEC=never":                  {sends: true},
	} {
		s := NewSystemd(func(name string) string {
			for variable := range strings.FieldsSeq(env) {
				if value, ok := strings.CutPrefix(variable, name+"="); ok {
					return value
				}
			}
			return ""
		}, "")
		if (s.send != nil) != want.sends || s.watchdog != want.watchdog {
			t.Errorf("%s: %v, %v", env, s.send != nil, s.watchdog)
		}
	}
}
