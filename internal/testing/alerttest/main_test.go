// Package alerttest tries the rules of deploy/prometheus on the metrics of real faults. It holds
// tests only, which tools/alerts runs.
//
//	nodes with a fault ─ scrapes of some seconds ─▶ series of an hour ─▶ promtool
//
// The test binary is also the program. A node takes its faults from standard input, and ends with
// that.
package alerttest

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/cli"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/storage/directio"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// roleVariable makes a process of the test binary a "node" or a "command".
const roleVariable = "ALERTTEST_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "node":
		os.Exit(nodeMain())
	case "command":
		os.Exit(cli.Main())
	}
	os.Exit(m.Run())
}

// faults are all that a node suffers.
type faults struct {
	SyncDelay time.Duration
	// DateAhead is added to the wall clock, and Skipped to the monotonic one.
	DateAhead, Skipped time.Duration
	// Unreachable is the address of a peer to which no new connection can be made.
	Unreachable string
}

func nodeMain() int {
	var current atomic.Pointer[faults]
	files, input, began := faultfs.New(directio.FS, 1), json.NewDecoder(os.Stdin), time.Now()
	next := func() {
		var f faults
		if input.Decode(&f) != nil {
			os.Exit(3)
		}
		files.LiftAll()
		files.Inject(faultfs.Fault{Ops: faultfs.Sync, Delay: f.SyncDelay})
		current.Store(&f)
	}
	next()
	go func() {
		for {
			next()
		}
	}()
	options := node.TestOptions{
		Files:      files,
		WallOffset: func() time.Duration { return current.Load().DateAhead },
		Clock: func() wire.Instant {
			return wire.Instant(began.UnixNano() + int64(time.Since(began)+current.Load().Skipped))
		},
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			if address == current.Load().Unreachable {
				return nil, syscall.EHOSTUNREACH
			}
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
	}
	return cli.MainWith(func(c *node.Config) { c.SetTestOptions(options) })
}
