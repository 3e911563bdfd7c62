package processes

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// childVariable makes a process of the test binary echo its input.
const childVariable = "PROCESSES_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "" {
		os.Exit(m.Run())
	}
	fmt.Println("started")
	_, _ = io.Copy(os.Stdout, os.Stdin)
	os.Exit(3)
}

func newChild(t *testing.T) (*Process, *Output) {
	t.Helper()
	out := &Output{}
	p := &Process{Command: func() (*exec.Cmd, error) {
		exe, err := os.Executable()
		cmd := exec.Command(exe)
		cmd.Env, cmd.Stdout = append(os.Environ(), childVariable+"=1"), out
		return cmd, err
	}}
	t.Cleanup(p.Kill)
	return p, out
}

func await(t *testing.T, out *Output, text string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !strings.Contains(out.String(), text); {
		if time.Now().After(end) {
			t.Fatalf("it prints %q, want %q", out, text)
		}
		<-time.After(time.Millisecond)
	}
}

func TestProcess(t *testing.T) {
	p, out := newChild(t)
	exits := make(chan error, 10)
	p.OnExit = func(err error) { exits <- err }
	if err := p.Signal(syscall.SIGTERM); err != ErrNotRunning {
		t.Errorf("a signal before the start: %v", err)
	}
	for i := range 2 {
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprint("input ", i)
		_, _ = p.Write([]byte(text))
		await(t, out, text)
		if p.Kill(); p.Running() {
			t.Error("it runs after it was killed")
		}
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	if err := p.Stop(time.Minute); err == nil {
		t.Error("a process that SIGTERM has ended has ended well")
	}
	if len(exits) > 0 {
		t.Errorf("an expected end was reported: %v", <-exits)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	_ = p.Signal(syscall.SIGKILL)
	if err := <-exits; err == nil {
		t.Error("an unexpected end without an error")
	}
	<-p.Done()
}

func TestFreeAddress(t *testing.T) {
	seen := map[string]bool{}
	for range 50 {
		a, err := FreeAddress()
		if err != nil || seen[a] {
			t.Fatalf("%s, %v; seen: %v", a, err, seen[a])
		}
		seen[a] = true
	}
}
