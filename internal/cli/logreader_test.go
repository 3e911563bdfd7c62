//go:build unix

package cli

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/processes"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// serverProcess is a node as a process.
type serverProcess struct {
	processes.Process
	url string
}

// startServer runs a command whose output is log, and waits until it serves.
func startServer(t *testing.T, log *os.File, command string) *serverProcess {
	t.Helper()
	client, err := freePort()
	peer, err2 := freePort()
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	ports := strings.NewReplacer("$CLIENT", client, "$PEER", peer)
	cmd := exec.Command("sh", "-c", "exec "+ports.Replace(command))
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), log, log
	s := &serverProcess{url: "http://127.0.0.1:" + client}
	s.Command = func() (*exec.Cmd, error) { return cmd, nil }
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	s.until(t, "it serves", func() bool { return s.answers("GET", "/readyz") == http.StatusOK })
	return s
}

// until waits until a condition of the server is true.
func (s *serverProcess) until(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	ticker, late := time.NewTicker(20*time.Millisecond), time.After(time.Minute)
	defer ticker.Stop()
	for !isTrue() {
		select {
		case <-ticker.C:
		case <-late:
			t.Fatalf("not in a minute: %s", what)
		}
	}
}

// answers returns the status code of a response, 0 if there is none.
func (s *serverProcess) answers(method, path string) int {
	req, err := http.NewRequest(method, s.url+path, strings.NewReader("x"))
	if err != nil {
		return 0
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

// signalled sends a signal and returns the exit code that follows.
func (s *serverProcess) signalled(t *testing.T, signal os.Signal) int {
	t.Helper()
	if err := s.Signal(signal); err != nil {
		t.Fatal(err)
	}
	select {
	case <-s.Done():
		var exit *exec.ExitError
		if errors.As(s.Wait(), &exit) {
			return exit.ExitCode()
		}
		return 0
	case <-time.After(time.Minute):
		t.Fatal("it does not end")
		return 0
	}
}

// pipe returns a pipe for a log.
func pipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	return r, w
}

// fullPipe returns a pipe whose buffer is full.
func fullPipe(t *testing.T) *os.File {
	t.Helper()
	_, w := pipe(t)
	for block := make([]byte, 4096); ; {
		if err := w.SetWriteDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(block); errors.Is(err, os.ErrDeadlineExceeded) {
			return w
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

const (
	aNode = "miruvor start --client 127.0.0.1:$CLIENT --peer 127.0.0.1:$PEER"
	aDemo = "miruvor demo --nodes 1 --client-ports $CLIENT --peer-ports $PEER"
)

func TestNobodyHasToReadTheLog(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("starts nodes")
	}
	gone := func(t *testing.T) *os.File {
		r, w := pipe(t)
		_ = r.Close()
		return w
	}
	disk := func(t *testing.T) *os.File {
		full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
		if err != nil {
			full = gone(t) // it does not exist on every system
		}
		return full
	}
	for name, c := range map[string]struct {
		log     func(*testing.T) *os.File
		command string
		signal  os.Signal
		code    int
	}{
		"the reader has gone":                {gone, aNode, syscall.SIGTERM, 0},
		"the reader has stalled":             {fullPipe, aNode, syscall.SIGTERM, 0},
		"the disk is full":                   {disk, aNode, syscall.SIGTERM, 0},
		"there is none":                      {gone, aNode + " 1>&- 2>&-", syscall.SIGTERM, 0},
		"a demo, and the reader has gone":    {gone, aDemo, syscall.SIGTERM, 0},
		"a demo, and the reader has stalled": {fullPipe, aDemo, syscall.SIGTERM, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, c.log(t), c.command)
			if code := s.answers("PUT", "/v1/kv/a"); code != http.StatusCreated {
				t.Errorf("a put is answered with %d", code)
			}
			if code := s.signalled(t, c.signal); code != c.code {
				t.Errorf("it exits with %d, want %d", code, c.code)
			}
		})
	}
}

// TestACrashWithoutAReader: the process ends, although the runtime would wait until
// somebody reads the cause.
func TestACrashWithoutAReader(t *testing.T) {
	t.Parallel()
	if testing.Short() || runtime.GOOS != "linux" {
		t.Skip("starts a node, and looks at its descriptors")
	}
	s := startServer(t, fullPipe(t), aNode)
	stderr := fmt.Sprintf("/proc/%d/fd/2", s.PID())
	s.until(t, "standard error leads nowhere", func() bool {
		to, err := os.Readlink(stderr)
		return err == nil && to == os.DevNull
	})
	if code := s.signalled(t, syscall.SIGQUIT); code != 2 {
		t.Errorf("it exits with %d", code)
	}
}

// TestLastWords: the last messages of a process reach a reader.
func TestLastWords(t *testing.T) {
	if testing.Short() {
		t.Skip("starts nodes")
	}
	for signal, want := range map[os.Signal]string{
		syscall.SIGTERM: "miruvor: default is stopped\n",
		syscall.SIGQUIT: "SIGQUIT: quit\n",
	} {
		r, w := pipe(t)
		read := make(chan string, 1)
		go func() {
			text, _ := io.ReadAll(r)
			read <- string(text)
		}()
		s := startServer(t, w, aNode)
		_ = w.Close()
		s.signalled(t, signal)
		if got := <-read; !strings.Contains(got, want) {
			t.Errorf("%v: %q is not in the log:\n%s", signal, want, got)
		}
	}
}

// TestNotify starts a node as systemd does, with a socket in a directory and an
// abstract one.
func TestNotify(t *testing.T) {
	if testing.Short() {
		t.Skip("starts nodes")
	}
	dir, err := os.MkdirTemp("", "n") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	for _, socket := range []string{filepath.Join(dir, "s"), "@miruvor" + filepath.Base(dir)} {
		conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		r, w := pipe(t)
		_ = r.Close()
		s := startServer(t, w, "env NOTIFY_SOCKET="+socket+" "+aNode)
		hears := func(want string) {
			for b := make([]byte, 4096); ; {
				if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
					t.Fatal(err)
				}
				n, err := conn.Read(b)
				if err != nil {
					t.Fatalf("%s: no %s: %v", socket, want, err)
				}
				if strings.Contains(string(b[:n]), want) {
					return
				}
			}
		}
		hears("READY=1\nSTATUS=ready: clients at http://127.0.0.1:")
		s.signalled(t, syscall.SIGTERM)
		hears("STOPPING=1\n")
	}
}
