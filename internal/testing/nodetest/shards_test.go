package nodetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// join starts another node, and waits until it is ready.
func (c *cluster) join(env ...string) {
	c.t.Helper()
	c.awaitReady(c.beginJoin(env...))
}

// beginJoin starts another node, and returns its index.
func (c *cluster) beginJoin(env ...string) int {
	c.t.Helper()
	joined := len(c.processes)
	name := fmt.Sprintf("n%d", joined+1)
	client, dir := freeAddr(c.t), filepath.Join(c.t.TempDir(), name)
	c.processes = append(c.processes, newProcess(process{
		name: name, dir: dir, endpoint: client, env: env,
		args: []string{
			"start", "--name", name, "--data", dir, "--client", client, "--peer", freeAddr(c.t),
			"--join", c.peer(0) + "," + c.peer(2),
		},
		client: newClient(c.t, client),
	}))
	c.t.Cleanup(func() { c.kill(joined) })
	c.start(joined)
	return joined
}

// peer returns the peer address of a node.
func (c *cluster) peer(i int) string {
	args := c.processes[i].args
	for at, arg := range args {
		if arg == "--peer" {
			return args[at+1]
		}
	}
	return ""
}

// command runs a client command, and returns its output.
func (c *cluster) command(args ...string) (string, error) {
	return c.run(append(args, "--endpoints", strings.Join(c.endpoints(), ","))...)
}

// run runs a command that needs no endpoints, and returns its output.
func (c *cluster) run(args ...string) (string, error) {
	exe, err := os.Executable()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(c.t.Context(), exe, args...)
	cmd.Env = append(os.Environ(), processVariable+"=1")
	input, err := cmd.StdinPipe() // it ends when this is closed
	if err != nil {
		return "", err
	}
	defer func() { _ = input.Close() }()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// TestShardMove: an administrator moves a replica while clients work. The node that
// gets it is killed meanwhile.
func TestShardMove(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := startCluster(t, "c")
	l := startLoad(c)
	c.join()
	shard, from := c.awaitShare()
	for text, args := range map[string]string{
		"there is no shard 9":                          "9 --from n1 --to n4",
		"n2 has a copy of shard " + shard + " already": shard + " --from n1 --to n2",
		`there is no node "n7"`:                        shard + " --from n1 --to n7",
		"--from and --to are needed":                   shard + " --from n1",
		`SHARD is "c", it must be a num`:               "c --from n1 --to n4",
	} {
		out, err := c.command(append([]string{"shard", "move"}, strings.Fields(args)...)...)
		if err == nil || !strings.Contains(out, text) {
			t.Errorf("move %s: %v, %s, want %s", args, err, out, text)
		}
	}
	out, err := c.command("shard", "move", shard, "--from", from, "--to", "n4")
	if err != nil || !strings.Contains(out, "n4 gets a copy of shard "+shard) {
		t.Fatalf("%v: %s", err, out)
	}
	// Repeated, as by somebody who is not sure, it changes nothing.
	out, err = c.command("shard", "move", shard, "--from", from, "--to", "n4")
	if err != nil {
		t.Errorf("again: %v: %s", err, out)
	}
	c.kill(3)
	c.start(3)
	await(t, "the copy to move", func(ctx context.Context) error {
		nodes, err := c.voters(ctx)
		if got := nodes[shard]; err == nil && (!strings.Contains(got, "n4") ||
			strings.Contains(got, from)) {
			return fmt.Errorf("shard %s is on %s", shard, got)
		}
		return err
	})
	out, err = c.command("shard", "move", shard, "--from", "n4", "--to", from, "--wait")
	if err != nil || !strings.Contains(out, "shard "+shard+" has moved from n4 to "+from) {
		t.Errorf("%v: %s", err, out)
	}
	// With --wait a move waits for the one before it.
	await(t, "n4 to get no copy for balance", func(context.Context) error {
		out, err := c.command("shard", "move", shard, "--from", from, "--to", "n4")
		if err != nil && !strings.Contains(out, "try again later") {
			t.Fatalf("%v: %s", err, out)
		}
		return err
	})
	out, err = c.command("shard", "move", shard, "--from", "n4", "--to", from, "--wait")
	if err != nil || !strings.Contains(out, "shard "+shard+" has moved from n4 to "+from) {
		t.Errorf("right after another move: %v: %s", err, out)
	}
	l.verify()
	c.check()
}

// voters returns the nodes of each shard that have a vote.
func (c *cluster) voters(ctx context.Context) (map[string]string, error) {
	shards, err := c.client.Shards(ctx)
	nodes := map[string]string{}
	for _, s := range shards {
		var names []string
		for _, r := range s.Replicas {
			if !r.Learner {
				names = append(names, r.NodeName)
			}
		}
		nodes[fmt.Sprint(uint32(s.ID))] = strings.Join(names, " ")
	}
	return nodes, err
}

// awaitShare waits until the fourth node has its share, a copy of shard 1 or 2. It returns
// the other shard, and a node that still has both.
func (c *cluster) awaitShare() (shard, node string) {
	c.t.Helper()
	await(c.t, "the new node to get its share", func(ctx context.Context) error {
		nodes, err := c.voters(ctx)
		for taken, other := range map[string]string{"1": "2", "2": "1"} {
			if on := nodes[taken]; strings.Contains(on, "n4") && strings.Count(on, " ") == 2 {
				if shard, node = other, "n1"; !strings.Contains(on, node) {
					node = "n3"
				}
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the shards are on %v", nodes))
	})
	return shard, node
}

const (
	splits       = 10
	merges       = 5
	splitClients = 16
)

// TestSplitPause splits and merges shards under load: no put may fail. The scenario
// TestChangesCauseNoPause bounds the latency in virtual time. This test only logs it:
//
//	go test ./internal/testing/nodetest -run TestSplitPause -v
func TestSplitPause(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := startCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	var longest atomic.Int64
	var running sync.WaitGroup
	for i := range splitClients {
		client := newClient(t, c.processes[i%3].endpoint)
		running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				began := time.Now()
				key := fmt.Appendf(nil, "%03d", (n*splitClients+i)*7%1000)
				_, err := kv.Put(ctx, client, kv.PutRequest{Key: key, Value: []byte("v")})
				if err != nil && ctx.Err() == nil {
					t.Errorf("put %s: %v", key, err)
				}
				took := int64(time.Since(began))
				for last := longest.Load(); took > last; last = longest.Load() {
					longest.CompareAndSwap(last, took)
				}
			}
		})
	}
	rest := func(pause time.Duration) time.Duration {
		<-time.After(pause)
		return time.Duration(longest.Swap(0)).Round(time.Millisecond)
	}
	rest(time.Second)
	quiet := []time.Duration{rest(time.Second), rest(time.Second), rest(time.Second)}
	var waits []time.Duration
	for i := range splits + merges {
		change, at := c.client.SplitShard, i
		if i >= splits {
			change, at = c.client.MergeShard, (i-splits)*2
		}
		if _, err := change(ctx, fmt.Appendf(nil, "%03d", 50+at*90)); err != nil {
			t.Error(err)
		}
		waits = append(waits, rest(100*time.Millisecond))
		rest(time.Second) // leaders move to other nodes, to spread the load
	}
	cancel()
	running.Wait()
	t.Logf("the longest waits, in quiet seconds: %v; with a split: %v; with a merge: %v",
		quiet, waits[:splits], waits[splits:])
}
