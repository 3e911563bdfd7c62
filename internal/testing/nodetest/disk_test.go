package nodetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// errnoVariable is the number of the error that every change of a process's disk
// returns after the first SIGUSR1.
const errnoVariable = "NODETEST_ERRNO"

// failingDisk gives the node of this process such a disk.
func failingDisk() func(*node.Config) {
	errno, err := strconv.Atoi(os.Getenv(errnoVariable))
	if err != nil {
		return nil
	}
	disk := faultfs.New(vfs.Default, 1)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	go func() {
		<-signals
		disk.Inject(faultfs.Fault{
			Ops:   faultfs.All &^ (faultfs.Open | faultfs.Read),
			Errno: syscall.Errno(errno),
		})
		fmt.Fprintln(os.Stderr, diskFails)
	}()
	return func(c *node.Config) { c.SetTestOptions(node.TestOptions{Files: disk}) }
}

const (
	diskFails = "from now on the disk fails"
	// endMax is the time limit for a node with such a disk to end, on a busy machine.
	endMax = 30 * time.Second
	// linesMax is the maximum number of lines that it may log meanwhile.
	linesMax = 15
)

// startAlone starts a cluster of one node.
func startAlone(t *testing.T, env ...string) *cluster {
	t.Helper()
	client := freeAddr(t)
	c := &cluster{t: t, client: newClient(t, client)}
	dir := filepath.Join(t.TempDir(), "data")
	c.processes = []*process{newProcess(process{
		name: "default", dir: dir, endpoint: client, client: c.client, env: env,
		args: []string{"start", "--data", dir, "--client", client, "--peer", freeAddr(t)},
	})}
	t.Cleanup(func() { c.kill(0) })
	c.start(0)
	c.awaitReady(0)
	return c
}

// wantFailed waits until the only process ends by itself with a failure, and returns
// its output.
func (c *cluster) wantFailed() string {
	c.t.Helper()
	p := c.processes[0]
	select {
	case <-p.Done():
		var exit *exec.ExitError
		if err := p.Wait(); !errors.As(err, &exit) || exit.ExitCode() != 1 {
			c.t.Errorf("it ended with %v, want the exit code 1", err)
		}
	case <-time.After(endMax):
		c.t.Fatalf("it still runs after %v:\n%.3000s", endMax, p.output)
	}
	said := p.output.String()
	if n := strings.Count(said, "\n"); n > linesMax {
		c.t.Errorf("it said %d lines:\n%.3000s", n, said)
	}
	return said
}

// wantKeys restarts the only process, and expects the first count keys of
// putUntilRefused.
func (c *cluster) wantKeys(count int) {
	c.t.Helper()
	c.processes[0].env = nil
	c.start(0)
	c.awaitReady(0)
	resp, err := c.client.Range(c.t.Context(), kv.RangeRequest{
		Range: kv.PrefixRange([]byte("key")), CountOnly: true,
	})
	if err != nil || resp.Count < int64(count) {
		c.t.Errorf("%d keys are there, %v, want %d at least", resp.Count, err, count)
	}
	c.check()
}

// putUntilRefused puts up to most keys, and returns how many were answered.
func (c *cluster) putUntilRefused(most int) int {
	for i := range most {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		_, err := kv.Put(ctx, c.client, kv.PutRequest{Key: fmt.Appendf(nil, "key%06d", i)})
		cancel()
		if err != nil {
			return i
		}
	}
	return most
}

// TestDiskFailsUnderProcess makes the disk of a node fail in every way. The node ends,
// on request or because it finds out, and has all answered writes once the disk works
// again.
func TestDiskFailsUnderProcess(t *testing.T) {
	t.Parallel()
	errnos := []syscall.Errno{syscall.EROFS, syscall.EIO}
	if !suite.Long() {
		errnos = errnos[:1]
	}
	for _, errno := range errnos {
		for _, told := range []bool{true, false} {
			t.Run(fmt.Sprintf("%v/told=%v", errno, told), func(t *testing.T) {
				c := startAlone(t, fmt.Sprintf("%s=%d", errnoVariable, int(errno)))
				count := c.putUntilRefused(100)
				c.signal(0, syscall.SIGUSR1)
				await(t, "the disk to fail", func(context.Context) error {
					if !strings.Contains(c.processes[0].output.String(), diskFails) {
						return errors.New("it does not")
					}
					return nil
				})
				if told {
					c.signal(0, syscall.SIGTERM)
				} else if n := c.putUntilRefused(100_000); n == 100_000 {
					t.Error("no write was refused")
				}
				if said := c.wantFailed(); !strings.Contains(said, errno.Error()+"; the") {
					t.Errorf("it does not say what is wrong:\n%s", said)
				}
				c.wantKeys(count)
			})
		}
	}
}

// TestDirectoryIsRenamedUnderProcess renames the directory, or a part of it. The node
// ends by itself, and has all answered writes once the old name is back.
func TestDirectoryIsRenamedUnderProcess(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"", "log", "engine"} {
		t.Run("part="+part, func(t *testing.T) { renameUnderProcess(t, part) })
	}
}

func renameUnderProcess(t *testing.T, part string) {
	c := startAlone(t)
	count := c.putUntilRefused(100)
	dir := filepath.Join(c.processes[0].dir, part)
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	if said := c.wantFailed(); !strings.Contains(said, dir+" was removed or renamed") {
		t.Errorf("it does not say what is wrong:\n%s", said)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("there is a directory again")
	}
	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	c.wantKeys(count)
}
