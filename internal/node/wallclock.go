package node

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// wallClock runs the node's health.Clock. Its instants count from processStart: Go reads its two
// clocks together.
type wallClock struct {
	// offset is TestOptions.WallOffset.
	offset func() time.Duration

	mu   sync.Mutex // guards the fields below
	core health.Clock
	// jumped is the sum of the jumps that are not logged yet.
	jumped time.Duration
}

func sinceStart(t time.Time) wire.Instant { return wire.Instant(t.Sub(processStart)) }

// read returns the two clocks of the machine.
func (w *wallClock) read() (wire.Instant, int64) {
	t := time.Now()
	if w.offset != nil {
		return sinceStart(t), t.Add(w.offset()).UnixNano()
	}
	return sinceStart(t), t.UnixNano()
}

// lock locks w, and notices a jump before the time is used.
func (w *wallClock) lock() (now wire.Instant, wall int64) {
	w.mu.Lock()
	now, wall = w.read()
	w.jumped += w.core.Read(now, wall)
	return now, wall
}

// answered takes the wall clock of another node, 0 if its release reports none.
func (w *wallClock) answered(from kv.NodeID, asked time.Time, wall int64) {
	now, _ := w.lock()
	defer w.mu.Unlock()
	w.core.Answered(from, sinceStart(asked), now, wall)
}

// Time returns the time of a majority of the nodes, and what it is good for. It does not block.
func (r *resources) Time() (time.Time, health.Trust) {
	_, wall := r.wall.lock()
	defer r.wall.mu.Unlock()
	correction, trust := r.wall.core.Correction()
	return time.Unix(0, wall).Add(correction), trust
}

// Now implements sched.Clock.
func (r *resources) Now() time.Time {
	now, _ := r.Time()
	return now
}

// byMajority dates a downtime by its age, so that a wrong clock does not show in it.
func (r *resources) byMajority(d kv.Downtime) kv.Downtime {
	if d.DownSince.IsZero() {
		return d
	}
	since := r.Now().Add(-time.Since(d.DownSince))
	if since.Sub(d.DownSince).Abs() > health.ClockTolerance {
		d.DownSince = since
	}
	d.DownSince = d.DownSince.UTC()
	return d
}

// clockPeers tells the clock whose answers to wait for, and returns the nodes that can be asked.
func (m *monitor) clockPeers() (ask []kv.NodeID) {
	n := m.node
	var voters []kv.NodeID
	peers, listed := n.membership.state().peers, n.shards.Map().Nodes
	for _, node := range n.nodes() {
		if !slices.ContainsFunc(listed, func(l placement.Node) bool {
			return l.ID == node.ID && l.State != placement.NodeMember
		}) {
			voters = append(voters, node.ID)
		}
		if _, hasGreeted := peers[node.ID]; hasGreeted && n.transport.Connected(node.ID) {
			ask = append(ask, node.ID)
		}
	}
	n.wall.lock()
	defer n.wall.mu.Unlock()
	n.wall.core.SetVoters(n.self.ID, voters)
	return ask
}

// compareClocks adds the offsets to the input of health.Find, and logs a jump.
func (m *monitor) compareClocks(c *health.Cluster) {
	m.clockPeers()
	w := &m.node.wall
	w.lock()
	w.core.Round(c)
	jumped := w.jumped
	w.jumped = 0
	w.mu.Unlock()
	if by := health.FormatOffset(jumped); jumped > health.ClockTolerance {
		m.node.log.Warn("the clock has jumped forward", event.Node, "by", by)
	} else if jumped < -health.ClockTolerance {
		m.node.log.Warn("the clock has jumped back", event.Node, "by", by)
	}
}

// firstComparisonPause is short, so that the first writes after a start get their times.
const firstComparisonPause = 50 * time.Millisecond

// compareFirst asks for the time between the rounds, until a majority has answered.
func (m *monitor) compareFirst() {
	for n := m.node; ; {
		var asking sync.WaitGroup
		for _, node := range m.clockPeers() {
			asking.Go(func() { m.askTime(node) })
		}
		asking.Wait()
		_, trust := n.Time()
		if trust != health.Uncompared || !sleep(n.stopping, firstComparisonPause) {
			return
		}
	}
}

func (m *monitor) askTime(node kv.NodeID) {
	ctx, cancel := context.WithTimeout(m.node.stopping, health.Interval)
	defer cancel()
	var facts health.Facts
	asked := time.Now()
	data, err := m.node.askTopic(ctx, node, &wire.StatusRequest{Topic: healthTopic})
	if errors.Join(err, json.Unmarshal(data, &facts)) == nil {
		m.node.wall.answered(node, asked, facts.Wall)
	}
}
