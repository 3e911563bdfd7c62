package nodetest

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

var upgradeFrom = flag.String("upgrade-from", "",
	"the commit from which the tests of upgrades begin, such as 26596b8")

// buildRelease returns the program of a commit of this repository.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	if commit == "" {
		t.Skip("compiles an earlier release, so it needs -upgrade-from")
	}
	program, err := processes.BuildRelease(t.Context(), commit)
	if err != nil {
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
