package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/netlab"
	"github.com/miruvor/miruvor/internal/testing/processes"
)

// process is a node: its host, its directory, and its process while it runs.
type process struct {
	*processes.Process
	name string
	host *netlab.Host
	dir  string
	args []string
	log  *os.File
	seed uint64
	// mutant is a deliberate bug in the node.
	mutant mutant.Mutant
	// epoch is how many seconds the clock of the next process is ahead.
	epoch int64
	// logged is the offset in the log where the last process began.
	logged int64
	replies
}

// replies counts the commands to a node and its replies.
type replies struct {
	// failed counts the file operations that failed because of faults, as reported by
	// the node.
	failed atomic.Int64
	// sent and received are the numbers of the last command and of the last reply.
	sent, received atomic.Int64
}

// newProcess creates the process for p, which can be started. onExit is called when it
// ends unexpectedly.
func newProcess(p *process, onExit func(*process, error)) *process {
	p.Process = &processes.Process{
		Command: p.command, Launch: p.launch,
		OnExit: func(err error) {
			onExit(p, fmt.Errorf("%w: %s", err, exitReason(p.log, p.logged)))
		},
	}
	return p
}

// start starts the process, unless it runs. Its clock is epoch seconds ahead.
func (p *process) start(epoch int64) error {
	if !p.Running() {
		p.epoch = epoch
	}
	return p.Start()
}

func (p *process) command() (*exec.Cmd, error) {
	cmd := exec.Command("/proc/self/exe", p.args...)
	p.seed++
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", nodeVariable, p.seed),
		fmt.Sprintf("%s=%d", mutantVariable, p.mutant))
	// One to three workers on any machine, and another number after each restart.
	cmd.Env = append(cmd.Env, fmt.Sprintf("GOMAXPROCS=%d", 2*(1+p.seed%3)))
	if p.epoch != 0 {
		cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", epochVariable, p.epoch))
	}
	cmd.Stdout, cmd.Stderr = p.log, p.log
	var err error
	p.logged, err = p.log.Seek(0, io.SeekCurrent) // the process shares the offset
	return cmd, err
}

// launch starts a command on the node's host, and reads its replies.
func (p *process) launch(cmd *exec.Cmd) error {
	replies, replyTo, err := os.Pipe()
	if err != nil {
		return err
	}
	cmd.ExtraFiles = []*os.File{replyTo} // replyFile
	err = p.host.Start(cmd)
	_ = replyTo.Close()
	if err != nil {
		return errors.Join(fmt.Errorf("starting %s: %w", p.name, err), replies.Close())
	}
	go p.readReplies(replies)
	return nil
}

// readReplies reads the replies of a process until it ends.
func (p *process) readReplies(replies *os.File) {
	defer func() { _ = replies.Close() }()
	decoder := json.NewDecoder(replies)
	for {
		var r reply
		if decoder.Decode(&r) != nil {
			return
		}
		p.failed.Add(r.Failed)
		p.received.Store(r.Number)
	}
}

// exitReasonMax is the maximum size of the log that exitReason reads.
const exitReasonMax = 256 << 10

// exitReason returns why a process has ended: the panic in its log from an offset on,
// or the last line.
func exitReason(log io.ReaderAt, from int64) string {
	last := ""
	lines := bufio.NewScanner(io.NewSectionReader(log, from, exitReasonMax))
	for lines.Scan() {
		line := strings.TrimSpace(lines.Text())
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
			return line
		}
		if line != "" {
			last = line
		}
	}
	return last
}

// send sends the node a command, if it runs.
func (p *process) send(c command) error {
	c.Number = p.sent.Add(1)
	line, err := json.Marshal(c)
	if err != nil {
		return err
	}
	_, _ = p.Write(append(line, '\n'))
	return nil
}

// newLog creates the file for a node's log.
func newLog(dir, name string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	return os.Create(filepath.Join(dir, name+".log"))
}
