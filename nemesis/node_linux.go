package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miruvor/miruvor/internal/cli"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/storage/directio"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/mutant"
)

const (
	// nodeVariable makes a process of this program a node; its value is the seed of its
	// faults.
	nodeVariable = "NEMESIS_NODE"
	// epochVariable is how many seconds the process's clock is ahead of the
	// machine's.
	epochVariable = "NEMESIS_EPOCH"
	// mutantVariable is the number of a deliberate bug in the node.
	mutantVariable = "NEMESIS_MUTANT"
)

// Logs and the engine's tables are much smaller than by default, so that a follower
// which is behind needs a snapshot, and writes are flushed and truncated from the log
// within seconds.
const (
	logKeepEntries = 100
	partBytes      = 256 << 10
)

// command is a command to a node, a line of JSON on its standard input.
type command struct {
	// Number counts the commands to a node.
	Number int64 `json:"number"`
	// Faults replace all current faults of files.
	Faults []faultfs.Fault `json:"faults"`
	// Jump moves the clock forward, and Drift makes it faster from now on, in
	// millionths.
	Jump  time.Duration `json:"jump"`
	Drift int64         `json:"drift"`
	// Ahead is added to the date.
	Ahead time.Duration `json:"ahead"`
}

// reply is a node's reply to a command, a line of JSON on replyFile.
type reply struct {
	// Number is the command's number.
	Number int64 `json:"number"`
	// Failed is the number of operations that failed because of the faults that end
	// now.
	Failed int64 `json:"failed"`
}

// replyFile is the file descriptor for replies.
const replyFile = 3

// nodeMain runs the command line's code with a file system and a clock that can fail,
// until standard input ends.
func nodeMain() int {
	if err := enterEpoch(); err != nil {
		fmt.Fprintln(os.Stderr, "nemesis: a time namespace:", err)
		return 1
	}
	seed, _ := strconv.ParseUint(os.Getenv(nodeVariable), 10, 64)
	bug, _ := strconv.ParseUint(os.Getenv(mutantVariable), 10, 8)
	mutant.Set(mutant.Mutant(bug))
	files, clock := faultfs.New(directio.FS, seed), newClock()
	go serveCommands(files, clock)
	return cli.MainWith(func(c *node.Config) {
		c.SetTestOptions(node.TestOptions{
			Files: files, Clock: clock.now,
			WallOffset:     func() time.Duration { return time.Duration(clock.ahead.Load()) },
			LogKeepEntries: logKeepEntries, PartBytes: partBytes,
		})
	})
}

// serveCommands executes commands from standard input, and ends the process when that
// ends.
func serveCommands(files *faultfs.FS, clock *clock) {
	lines := bufio.NewScanner(os.Stdin)
	replies := json.NewEncoder(os.NewFile(replyFile, "replies"))
	var failing []*faultfs.Handle
	for lines.Scan() {
		var c command
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			fmt.Fprintln(os.Stderr, "nemesis: command:", err)
			continue
		}
		files.LiftAll()
		r := reply{Number: c.Number}
		for _, h := range failing {
			r.Failed += h.Hits()
		}
		failing = nil
		for _, f := range c.Faults {
			if h := files.Inject(f); f.Errno != 0 {
				failing = append(failing, h)
			}
		}
		clock.change(c.Jump, c.Drift)
		clock.ahead.Store(int64(c.Ahead))
		_ = replies.Encode(r) // the reader may be gone
	}
	os.Exit(3)
}

// init keeps the main goroutine on the process's first thread, the only one whose
// time namespace can be set up.
func init() {
	if os.Getenv(epochVariable) != "" {
		runtime.LockOSThread()
	}
}

// enterEpoch starts the program again in a time namespace if epochVariable is set, as
// if the machine had been started at another time.
func enterEpoch() error {
	ahead := os.Getenv(epochVariable)
	if ahead == "" {
		return nil
	}
	if err := unix.Unshare(unix.CLONE_NEWTIME); err != nil {
		return err
	}
	text := fmt.Sprintf("monotonic %s 0\nboottime %s 0\n", ahead, ahead)
	if err := os.WriteFile("/proc/self/timens_offsets", []byte(text), 0); err != nil {
		return err
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, epochVariable+"=")
	})
	return unix.Exec("/proc/self/exe", os.Args, env)
}

// clock is CLOCK_BOOTTIME, and can jump and drift.
type clock struct {
	state atomic.Pointer[clockState]
	// ahead is command.Ahead.
	ahead atomic.Int64
}

// clockState defines a clock from a moment on.
type clockState struct {
	since, shown, drift int64
}

func newClock() *clock {
	c := &clock{}
	begin := bootTime()
	c.state.Store(&clockState{since: begin, shown: begin})
	return c
}

func (f *clockState) at(now int64) int64 {
	gone := now - f.since
	return f.shown + gone + gone/1_000_000*f.drift
}

func (c *clock) now() wire.Instant {
	f := c.state.Load() // before the time: a state is not valid for earlier times
	return wire.Instant(f.at(bootTime()))
}

func (c *clock) change(jump time.Duration, drift int64) {
	now := bootTime()
	shown := c.state.Load().at(now) + int64(jump)
	c.state.Store(&clockState{since: now, shown: shown, drift: drift})
}

func bootTime() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(fmt.Sprintf("nemesis: the clock can't be read: %v", err))
	}
	return t.Nano()
}
