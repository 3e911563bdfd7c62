package nodetest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

var upgradeFrom = flag.String("upgrade-from", "",
	"the commit from which the tests of upgrades begin, such as 26596b8")

// buildRelease builds the program of a commit of this repository, and keeps it in the user's cache.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	if commit == "" {
		t.Skip("compiles an earlier release, so it needs -upgrade-from")
	}
	run := func(dir string, input []byte, args ...string) []byte {
		var problems bytes.Buffer
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir, cmd.Stdin, cmd.Stderr = dir, bytes.NewReader(input), &problems
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, &problems)
		}
		return out
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = t.TempDir()
	}
	hash := string(bytes.TrimSpace(run(".", nil, "git", "rev-parse", commit+"^{commit}")))
	program := filepath.Join(cache, "miruvor-releases", hash, "miruvor")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	source, built := t.TempDir(), fmt.Sprint(program, ".", os.Getpid())
	run(source, run("../../..", nil, "git", "archive", hash), "tar", "-x")
	run(source, nil, "go", "build", "-buildvcs=false", "-o", built, ".")
	if err := os.Rename(built, program); err != nil {
		t.Fatal(err)
	}
	return program
}

// TestRollingUpgrade restarts the nodes of an earlier release with this program, one after
// the other and under load, the first one also back again. Then the cluster splits a shard,
// and gets a fourth node. Later releases than the first take part in the split.
func TestRollingUpgrade(t *testing.T) {
	old := buildRelease(t, *upgradeFrom)
	for name, shards := range robustShards {
		t.Run(name, func(t *testing.T) {
			r := runRobustOf(t, old, shards, func(r *robust) {
				r.restartAs(0, "")
				r.restartAs(0, old)
				r.restartAs(0, "")
				r.restartAs(1, "")
				_, err := r.c.processes[0].client.SplitShard(t.Context(), []byte("b~"))
				if first := *upgradeFrom == "26596b8"; first == (err == nil) {
					t.Errorf("a split while a node has the earlier release: %v", err)
				}
				r.restartAs(2, "")
				r.grow(shards)
			})
			if r.elections == 0 {
				t.Error("no leader has changed")
			}
		})
	}
}

// TestUpgradeUnderFaults kills and stops nodes while one, two and all three have this program.
// Each node is upgraded after kill -9, so it replays a log that the earlier release has written.
func TestUpgradeUnderFaults(t *testing.T) {
	old := buildRelease(t, *upgradeFrom)
	for name, shards := range robustShards {
		t.Run(name, func(t *testing.T) {
			runRobustOf(t, old, shards, func(r *robust) {
				rng := r.rand(200)
				for i, p := range r.c.processes {
					r.wait(time.Second)
					r.c.kill(i)
					p.program = ""
					r.c.start(i)
					r.c.awaitReady(0, 1, 2)
					r.harmBy(rng)
				}
				r.grow(shards)
			})
		})
	}
}

// restartAs restarts a node with a program, "" for this one, and lets clients use it.
func (r *robust) restartAs(node int, program string) {
	r.c.restartAs(node, program)
	r.wait(time.Second)
}

func (c *cluster) restartAs(node int, program string) {
	c.terminate(node)
	c.processes[node].program = program
	c.start(node)
	c.awaitReady(0, 1, 2)
}

// grow splits one of so many shards, and adds a node.
func (r *robust) grow(shards int) {
	await(r.c.t, "a split", func(ctx context.Context) error {
		_, refused := r.c.client.SplitShard(ctx, []byte("b~"))
		all, err := r.c.client.Shards(ctx)
		if err == nil && len(all) != shards+2 {
			err = fmt.Errorf("there are %d shards: %w", len(all), refused)
		}
		return err
	})
	r.c.awaitReady(r.c.beginJoin())
}
