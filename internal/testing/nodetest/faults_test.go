package nodetest

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestKilledProcesses kills leaders and followers in turn, under load. It logs how long writes
// pause; the scenario TestWritesResumeAfterLeaderDies bounds that in virtual time.
func TestKilledProcesses(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := startCluster(t, "b", "c")
	l := startLoad(c)
	var gaps []time.Duration
	for i := range 16 {
		// The leaders of several shards, then a follower.
		victim := c.leader([]kv.ShardID{1, kv.SystemShard, 3, 1}[i%4])
		follower := i%4 == 3
		if follower {
			victim = (victim + 1) % 3
		}
		begin := time.Now()
		c.kill(victim)
		c.writeEverywhere(begin)
		if !follower {
			gaps = append(gaps, time.Since(begin))
		}
		c.start(victim)
		c.awaitReady(victim)
		c.awaitCaughtUp()
	}
	l.verify()
	c.check()
	slices.Sort(gaps)
	t.Logf("writes resumed after a leader's death in %v at the median, %v at most: %v",
		round(gaps[len(gaps)/2]), round(gaps[len(gaps)-1]), gaps)
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

// TestStoppedProcesses suspends each leader for longer than its lease and resumes it:
// it must not believe that it still leads.
func TestStoppedProcesses(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := startCluster(t, "b", "c")
	l := startLoad(c)
	for _, shard := range []kv.ShardID{1, kv.SystemShard, 2} {
		victim := c.leader(shard)
		begin := time.Now()
		c.signal(victim, syscall.SIGSTOP)
		c.writeEverywhere(begin)
		t.Logf("writes resumed %v after %s was stopped", round(time.Since(begin)),
			c.processes[victim].name)
		c.signal(victim, syscall.SIGCONT)
		c.awaitReady(victim)
		c.awaitCaughtUp()
	}
	l.verify()
	c.check()
}

// TestRestartOfAll kills all processes at the same time, and restarts them.
func TestRestartOfAll(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("too slow under the race detector")
	}
	c := startCluster(t, "b", "c")
	l := startLoad(c)
	for range 3 {
		c.awaitProgress(l, 200)
		for i := range c.processes {
			c.kill(i)
		}
		begin := time.Now()
		for i := range c.processes {
			c.start(i)
		}
		c.writeEverywhere(begin)
		t.Logf("writes resumed %v after a restart of all", round(time.Since(begin)))
	}
	l.verify()
	c.check()
}

// writeEverywhere returns once a write in every shard, started after begin, has
// succeeded.
func (c *cluster) writeEverywhere(begin time.Time) {
	c.t.Helper()
	for i := range writers {
		key := fmt.Appendf(nil, "%c/probe", 'a'+i)
		what := fmt.Sprintf("a write of %s since %v", key, begin)
		await(c.t, what, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := kv.Put(ctx, c.client, kv.PutRequest{Key: key})
			return err
		})
	}
}

// awaitCaughtUp waits until all replicas have caught up, so that the next death leaves
// an up-to-date quorum.
func (c *cluster) awaitCaughtUp() {
	c.t.Helper()
	await(c.t, "all replicas to catch up", func(ctx context.Context) error {
		led := map[kv.ShardID]bool{}
		for _, p := range c.processes {
			st, err := p.client.Status(ctx)
			if err != nil {
				return err
			}
			for _, s := range st.Shards {
				for _, r := range s.Replicas {
					led[s.ID] = true
					if r.Lag > 100 {
						return fmt.Errorf("shard %v on %v lags %d behind", s.ID, r.Node, r.Lag)
					}
				}
			}
		}
		if len(led) != 4 {
			return fmt.Errorf("only shards %v are led", led)
		}
		return nil
	})
}

// awaitProgress waits for n more acknowledged writes.
func (c *cluster) awaitProgress(l *load, n int) {
	c.t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.written)
	}
	from := count()
	await(c.t, "progress", func(context.Context) error {
		if now := count(); now < from+n {
			return fmt.Errorf("%d writes of %d", now-from, n)
		}
		return nil
	})
}
