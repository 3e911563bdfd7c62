package nodetest

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

var upgradeFrom = flag.String("upgrade-from", "",
	"the commit from which the tests of upgrades begin, such as b6e417a3")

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

// TestRollingUpgrade restarts the nodes of the previous release with this program, one after
// the other and under load, the first one also back again. The cluster splits a shard
// meanwhile, and then gets a fourth node.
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
				if err != nil {
					t.Errorf("a split while a node has the previous release: %v", err)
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

// TestUpgradeAtOnce stops all nodes of any release under load, and starts them with this program.
// After kill -9 they replay the logs that the earlier release has written.
func TestUpgradeAtOnce(t *testing.T) {
	old := buildRelease(t, *upgradeFrom)
	for name, run := range map[string]struct {
		shards int
		stop   func(*cluster, int)
	}{
		"stopped": {1, (*cluster).terminate}, "killed": {8, (*cluster).kill},
	} {
		t.Run(name, func(t *testing.T) {
			runRobustOf(t, old, run.shards, func(r *robust) {
				r.wait(time.Second)
				for i, p := range r.c.processes {
					run.stop(r.c, i)
					p.program = ""
				}
				r.c.startAll()
				r.wait(time.Second)
				r.grow(run.shards)
			})
		})
	}
}

// TestRefusedUpgrade starts this program on one node of a release before the previous one. That
// node names the remedy, the others go on, and it can go back.
func TestRefusedUpgrade(t *testing.T) {
	old := buildRelease(t, *upgradeFrom)
	runRobustOf(t, old, 1, func(r *robust) {
		r.wait(time.Second)
		p := r.c.processes[0]
		r.c.terminate(0)
		p.program = ""
		r.c.start(0)
		await(t, "the remedy", func(ctx context.Context) error {
			st, err := p.client.Status(ctx)
			if err == nil && !strings.Contains(st.Waiting, "or stop all nodes") {
				err = fmt.Errorf("the node waits for %q", st.Waiting)
			}
			return err
		})
		r.wait(time.Second)
		r.restartAs(0, old)
	})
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
