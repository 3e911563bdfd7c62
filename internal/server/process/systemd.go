package process

import (
	"context"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// Systemd reports the state of the node to the service manager, if the process was
// started with Type=notify: starting and why, ready, alive, and stopping. See
// sd_notify(3).
type Systemd struct {
	// send is nil if the process was not started that way.
	send func(message string)
	// watchdog is the time without a message after which systemd restarts the service,
	// 0 for never.
	watchdog time.Duration
	// ready describes a node that serves.
	ready string

	ended chan struct{}

	mu       sync.Mutex
	node     statuser
	stopping bool
}

// statuser is a node.
type statuser interface {
	Status(ctx context.Context) (kv.Status, error)
}

const (
	// beforeReadyPause and afterReadyPause are the times between two requests for the
	// node's status.
	beforeReadyPause = 50 * time.Millisecond
	afterReadyPause  = 5 * time.Second
	// extendPause is the time after which a starting node asks systemd for extendBy
	// more time.
	extendPause = 5 * time.Second
	extendBy    = 30 * time.Second
	// startMax is the time after which a node that waits for its peers counts as started.
	startMax = 30 * time.Second
	// sendMax is the timeout of a message to systemd.
	sendMax = time.Second
)

// NewSystemd reads the variables that systemd sets; ready describes a node that serves.
func NewSystemd(getenv func(string) string, ready string) *Systemd {
	s := &Systemd{ready: ready, ended: make(chan struct{})}
	socket := getenv("NOTIFY_SOCKET")
	if !strings.HasPrefix(socket, "/") && !strings.HasPrefix(socket, "@") {
		return s // no socket, or not a Unix socket
	}
	s.send = func(message string) { notify(socket, message) }
	pid := getenv("WATCHDOG_PID")
	usec, err := strconv.ParseInt(getenv("WATCHDOG_USEC"), 10, 64)
	if err == nil && usec > 0 && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		s.watchdog = time.Duration(usec) * time.Microsecond
	}
	return s
}

// notify sends a message to a socket, whose name begins with @ if it is abstract.
// Errors are ignored: the node does not depend on systemd.
func notify(socket, message string) {
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return
	}
	defer conn.Close()
	if conn.SetDeadline(time.Now().Add(sendMax)) == nil {
		_, _ = conn.Write([]byte(message))
	}
}

// Start sends messages until end is called. end does not wait, so that a hanging node
// can't keep the process alive.
func (s *Systemd) Start() (end func()) {
	if s.send != nil {
		go s.run()
	}
	return func() { close(s.ended) }
}

// SetNode sets the node whose state is reported.
func (s *Systemd) SetNode(n statuser) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node = n
}

// NotifyStopping reports that the node stops.
func (s *Systemd) NotifyStopping() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	if s.send != nil {
		s.send("STOPPING=1\nSTATUS=stopping: requests under way end, and others take the lead")
	}
}

// run sends messages until end is called.
func (s *Systemd) run() {
	t := systemdStatus{watched: s.watchdog > 0}
	began := time.Now()
	for {
		message := t.next(s.state(), time.Since(began))
		if message != "" {
			s.send(message)
		}
		pause := beforeReadyPause
		if t.ready {
			pause = afterReadyPause
			if s.watchdog > 0 {
				pause = min(pause, s.watchdog/3)
			}
		}
		select {
		case <-s.ended:
			return
		case <-time.After(pause):
		}
	}
}

// nodeState is the state of a node, for systemd.
type nodeState struct {
	// text describes the state, "" if it has not changed.
	text string
	// started is true if there is a node, ready that it serves.
	started, ready bool
}

// state asks the node. It waits while that needs a restart, so that the watchdog gets no message.
func (s *Systemd) state() nodeState {
	s.mu.Lock()
	n, stopping := s.node, s.stopping
	s.mu.Unlock()
	if n == nil {
		return nodeState{text: "opening the data"}
	}
	status, err := n.Status(context.Background())
	for err == nil && health.Findings(status.Findings).NeedsRestart(status.Node) {
		time.Sleep(health.Interval)
		status, err = n.Status(context.Background())
	}
	switch {
	case stopping || err != nil:
		return nodeState{started: true}
	case status.Ready:
		return nodeState{"ready: " + s.ready, true, true}
	}
	return nodeState{"waiting for " + status.Waiting, true, false}
}

// systemdStatus is the state last sent to systemd.
type systemdStatus struct {
	text string
	// watched is true if systemd wants regular messages.
	watched bool
	// ready is set once READY=1 was sent.
	ready bool
	// extended is the time when the node last asked for more time to start.
	extended time.Duration
}

// next returns the message that is due after since, "" if there is none.
func (t *systemdStatus) next(now nodeState, since time.Duration) string {
	var lines []string
	// If nodes are started one after the other, the service manager waits for this
	// before the next one. So the first node of a new cluster reports ready after a
	// while, although it needs the others to serve.
	if !t.ready && (now.ready || now.started && since >= startMax) {
		t.ready = true
		lines = append(lines, "READY=1")
	}
	if !t.ready && since-t.extended >= extendPause {
		t.extended = since
		lines = append(lines, "EXTEND_TIMEOUT_USEC="+strconv.FormatInt(extendBy.Microseconds(), 10))
	}
	if t.ready && t.watched {
		lines = append(lines, "WATCHDOG=1")
	}
	isQuick := !t.ready && since < extendPause // most nodes are ready before the first request
	if !isQuick && now.text != "" && now.text != t.text {
		t.text = now.text
		lines = append(lines, "STATUS="+now.text)
	}
	return strings.Join(lines, "\n")
}
