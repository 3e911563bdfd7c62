package worker

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// timedCluster has three workers that measure requests. Its messages take no time.
type timedCluster struct {
	scenes []*scene
	mail   []func()
	// leader leads the first of two shards. deaf gets no messages.
	leader, follower, third, deaf *scene
}

func newTimedCluster(t *testing.T) *timedCluster {
	c := &timedCluster{}
	layout := placement.Layout{Nodes: []kv.NodeID{1, 2, 3}, Shards: 2, Replicas: 3}
	for _, node := range layout.Nodes {
		s := newScene(t, node, layout, func(s *scene) {
			s.clock = new(stopwatch.Clock)
			s.network = func(send *replica.Send) { c.send(node, send) }
		})
		t.Cleanup(s.close)
		c.scenes = append(c.scenes, s)
	}
	c.wait(3 * time.Second)
	id := c.scenes[0].worker.Replica(1).Leader()
	c.leader, c.follower, c.third = c.scenes[id-1], c.scenes[id%3], c.scenes[(id+1)%3]
	return c
}

func (c *timedCluster) send(from kv.NodeID, send *replica.Send) {
	data, node := wire.AppendMessage(nil, &send.Message), send.To
	c.mail = append(c.mail, func() {
		if to := c.scenes[node-1]; to != c.deaf {
			m, _, err := wire.DecodeMessage(data)
			to.must(err)
			to.worker.Receive(to.now, from, m)
			to.pass()
		}
	})
}

func (c *timedCluster) deliver() {
	for ; len(c.mail) > 0; c.mail = c.mail[1:] {
		c.mail[0]()
	}
}

func (c *timedCluster) wait(d time.Duration) {
	const tick = 50 * time.Millisecond
	for c.deliver(); d > 0; d -= tick {
		for _, s := range c.scenes {
			s.clock.BeginPass(s.now+wire.Instant(tick), 0)
			s.wait(tick)
		}
		c.deliver()
	}
}

// TestStages: a follower names the stage and the node that have delayed a request, whether that
// succeeds or times out.
func TestStages(t *testing.T) {
	const delay, low, high = 400 * time.Millisecond, "\x01", "\xfe"
	both := put(low)
	both.Txn.Success = append(both.Txn.Success, put(high).Txn.Success...)
	slowLeader := func(c *timedCluster) { c.leader.slow = true }
	slowOthers := func(c *timedCluster) { c.follower.slow, c.third.slow = true, true }
	locked := func(c *timedCluster) { slowLeader(c); c.third.submit(both); c.deliver() }
	deaf := func(c *timedCluster) { c.deaf = c.leader }
	paused := func(c *timedCluster) { c.leader.worker.Replicas().PauseWrites(true) }
	for name, test := range map[string]struct {
		fault func(*timedCluster)
		req   Request
		want  wire.Stage
	}{
		"the leader's disk":    {slowLeader, put(low), wire.StageLogSync},
		"one of two shards":    {slowLeader, both, wire.StageLogSync},
		"the followers' disks": {slowOthers, put(low), wire.StageQuorum},
		"another transaction":  {locked, put(low), wire.StageLocks},
		"a lost request":       {deaf, put(low), wire.StageNetwork},
		"backpressure":         {paused, put(low), wire.StageAdmission},
	} {
		for _, timeout := range []time.Duration{delay, 2 * delay} {
			c := newTimedCluster(t)
			test.fault(c)
			test.req.Deadline = c.follower.now + wire.Instant(timeout)
			c.follower.submit(test.req)
			c.wait(delay)
			for _, s := range c.scenes {
				s.slow = false
				s.worker.Replicas().PauseWrites(false)
				s.pass()
			}
			c.wait(delay)
			got := c.follower.lastReply.Timing
			want := stopwatch.Wait{Node: c.leader.node, Shard: 1, Stage: test.want}
			if got.Cause != want || got.Stages[test.want] < delay || got.Stages.Total() > timeout {
				t.Errorf("%s, timeout %v: %+v, want %v in %+v", name, timeout, got, delay, want)
			}
		}
	}
}
