// Package processes runs programs for tests, mostly as the nodes of a cluster: it starts,
// stops and kills them, and starts them again.
//
// A process has a pipe as its standard input, which ends with the process that has started
// it. So a program that ends with its input outlives no test.
package processes

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// ErrNotRunning is returned for signals to a process that does not run.
var ErrNotRunning = errors.New("the process does not run")

// Process is a process that can be started again after it has ended. Its methods may be
// called from any goroutine.
type Process struct {
	// Command returns what to run, with its output.
	Command func() (*exec.Cmd, error)
	// Launch starts a command, as (*exec.Cmd).Start does, which is the default.
	Launch func(*exec.Cmd) error
	// OnExit, unless nil, is called when the process has ended and nobody expected it.
	OnExit func(err error)

	mu    sync.Mutex
	cmd   *exec.Cmd
	stdin io.WriteCloser
	// done is closed when the process has ended with err. It may end while expected is not 0.
	done     chan struct{}
	err      error
	expected int
}

// Start starts the process, unless it runs.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		return nil
	}
	cmd, err := p.Command()
	if err != nil {
		return err
	}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	launch := p.Launch
	if launch == nil {
		launch = (*exec.Cmd).Start
	}
	if err := launch(cmd); err != nil {
		return errors.Join(err, stdin.Close())
	}
	p.cmd, p.stdin, p.done, p.err = cmd, stdin, make(chan struct{}), nil
	go p.wait(cmd, p.done)
	return nil
}

// wait waits for the end of the process.
func (p *Process) wait(cmd *exec.Cmd, done chan struct{}) {
	err := cmd.Wait()
	p.mu.Lock()
	unexpected := p.expected == 0
	p.cmd, p.err = nil, err
	p.mu.Unlock()
	if unexpected && p.OnExit != nil {
		p.OnExit(err)
	}
	close(done)
}

// Running reports whether the process runs.
func (p *Process) Running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd != nil
}

// PID returns the id of the process, 0 if it does not run.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// ExpectExit says whether the process may end by itself from now on.
func (p *Process) ExpectExit(expected bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if expected {
		p.expected++
	} else {
		p.expected--
	}
}

// Signal sends a signal.
func (p *Process) Signal(s os.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return ErrNotRunning
	}
	return p.cmd.Process.Signal(s)
}

// End sends a signal that ends the process, and waits for its end. It returns what
// (*exec.Cmd).Wait does, and nil if the process did not run.
func (p *Process) End(s os.Signal) error {
	p.ExpectExit(true)
	defer p.ExpectExit(false)
	if err := p.Signal(s); errors.Is(err, ErrNotRunning) {
		return nil
	}
	return p.Wait()
}

// Kill ends the process as kill -9 does.
func (p *Process) Kill() { _ = p.End(syscall.SIGKILL) }

// Stop asks the process to stop, and kills it if that takes too long.
func (p *Process) Stop(timeout time.Duration) error {
	late := time.AfterFunc(timeout, func() { _ = p.Signal(syscall.SIGKILL) })
	defer late.Stop()
	return p.End(syscall.SIGTERM)
}

// Wait waits for the end of the process that was started last.
func (p *Process) Wait() error {
	<-p.Done()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// Done is closed when the process has ended that was started last. There must be one.
func (p *Process) Done() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done
}

// Write writes to the standard input. Without a process it does nothing.
func (p *Process) Write(b []byte) (int, error) {
	p.mu.Lock()
	stdin := p.stdin
	p.mu.Unlock()
	if stdin == nil {
		return len(b), nil
	}
	return stdin.Write(b)
}
