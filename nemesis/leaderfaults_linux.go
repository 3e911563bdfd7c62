package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// leaderFaults injects faults into one leader after the other, each time just after a
// client has received an answer: only the leader may know the answered write.
type leaderFaults struct {
	seed   uint64
	shards int

	rng     *rand.Rand
	stop    context.CancelFunc
	running sync.WaitGroup
}

func (h *leaderFaults) String() string { return "strike at leaders that have just answered" }

func (h *leaderFaults) begin(ctx context.Context, a *faultyCluster) error {
	h.rng = rand.New(rand.NewPCG(h.seed, 2))
	ctx, h.stop = context.WithCancel(ctx)
	h.running.Go(func() {
		for ctx.Err() == nil {
			h.strikeLeader(ctx, a)
			h.pause(ctx, 200*ms, 1200*ms)
		}
	})
	return nil
}

// end waits until the last fault is removed.
func (h *leaderFaults) end(context.Context, *faultyCluster) error {
	h.stop()
	h.running.Wait()
	return nil
}

// strikeLeader chooses a shard, and injects a fault into its leader. Half of the time
// it is the system shard, which all others need. Tenants get half of all strikes.
func (h *leaderFaults) strikeLeader(ctx context.Context, a *faultyCluster) {
	shard := h.rng.IntN(2) * (1 + h.rng.IntN(h.shards))
	answers := a.history
	if live := a.tenants.current(); len(live) > 0 && h.rng.IntN(2) == 0 {
		l := live[h.rng.IntN(len(live))]
		shard, answers = int(l.tenant), l.history
	}
	node := victim{leads: true, shard: shard}.find(ctx, a)
	how, news := leaderFaultKinds[h.rng.IntN(len(leaderFaultKinds))], answers.Seen
	if kv.ShardID(shard).IsSystem() && h.rng.IntN(2) == 0 {
		news = answers.Kept // the system shard has the leases
	}
	a.awaitNews(ctx, news)
	if ctx.Err() == nil {
		a.observe("n%d, which leads shard %d, %s", node+1, shard, how.name)
		how.strike(h, ctx, a, node)
	}
}

// leaderFaultKinds are the faults for a leader. Each also removes its fault.
var leaderFaultKinds = []struct {
	name   string
	strike func(h *leaderFaults, ctx context.Context, a *faultyCluster, node int)
}{
	{"is cut off", (*leaderFaults).isolate},
	{"is cut off and dies", (*leaderFaults).isolateAndKill},
	{"is not heard", (*leaderFaults).dropSent},
	{"waits for slow disks, is not heard, and dies", (*leaderFaults).killMidway},
	{"stops", (*leaderFaults).freeze},
	{"dies", (*leaderFaults).kill},
	{"loses sight of another, and a third starts anew", (*leaderFaults).provokeElection},
}

func (h *leaderFaults) pause(ctx context.Context, least, most time.Duration) {
	wait(ctx, least+time.Duration(h.rng.Int64N(int64(most-least))))
}

// isolate disconnects a node from the others, but not from clients, until these have
// another leader.
func (h *leaderFaults) isolate(ctx context.Context, a *faultyCluster, node int) {
	l := &links{of: []victim{{node: node}}, in: true, out: true}
	a.setLinks(l, l.rule(ctx, a))
	h.pause(ctx, 600*ms, 2500*ms)
	a.setLinks(l, nil)
}

// dropSent drops all messages from the node to the others, but not those to it.
func (h *leaderFaults) dropSent(ctx context.Context, a *faultyCluster, node int) {
	l := &links{of: []victim{{node: node}}, out: true}
	a.setLinks(l, l.rule(ctx, a))
	h.pause(ctx, 300*ms, 2000*ms)
	a.setLinks(l, nil)
}

// killMidway slows down the disks of the other nodes, so that many writes wait for
// them, then drops the node's messages, and kills it: no other node knows its last
// steps.
func (h *leaderFaults) killMidway(ctx context.Context, a *faultyCluster, node int) {
	slow := &disk{}
	set := func(f *faultfs.Fault) {
		for i := range a.nodes {
			if i != node {
				_ = a.setDisk(i, slow, f) // its node may be gone
			}
		}
	}
	set(&faultfs.Fault{Ops: faultfs.Sync, Delay: 60 * ms})
	h.pause(ctx, 150*ms, 400*ms)
	l := &links{of: []victim{{node: node}}, out: true}
	a.setLinks(l, l.rule(ctx, a))
	h.pause(ctx, 50*ms, 500*ms)
	a.nodes[node].Kill()
	a.setLinks(l, nil)
	set(nil)
	h.restart(ctx, a, node)
}

// isolateAndKill disconnects a node, and kills it after it may have answered alone.
func (h *leaderFaults) isolateAndKill(ctx context.Context, a *faultyCluster, node int) {
	l := &links{of: []victim{{node: node}}, in: true, out: true}
	a.setLinks(l, l.rule(ctx, a))
	h.pause(ctx, 20*ms, 600*ms)
	a.nodes[node].Kill()
	a.setLinks(l, nil)
	h.restart(ctx, a, node)
}

func (h *leaderFaults) kill(ctx context.Context, a *faultyCluster, node int) {
	a.nodes[node].Kill()
	h.restart(ctx, a, node)
}

// restart restarts a node, mostly after the others have elected a leader.
func (h *leaderFaults) restart(ctx context.Context, a *faultyCluster, node int) {
	h.pause(ctx, 100*ms, 2500*ms)
	if err := a.restart(node, 0); err != nil {
		a.observe("n%d can't be started: %v", node+1, err)
	}
}

// freeze stops a node until the others have another leader. Then it continues with the
// requests that clients have sent meanwhile.
func (h *leaderFaults) freeze(ctx context.Context, a *faultyCluster, node int) {
	_ = a.nodes[node].Signal(syscall.SIGSTOP)
	h.pause(ctx, 800*ms, 2500*ms)
	_ = a.nodes[node].Signal(syscall.SIGCONT)
}

// provokeElection disconnects a node from one follower, which then campaigns, and
// restarts the third node, which was always connected to the leader and may have
// forgotten it.
func (h *leaderFaults) provokeElection(ctx context.Context, a *faultyCluster, node int) {
	others := slices.DeleteFunc(h.rng.Perm(len(a.nodes)), func(i int) bool { return i == node })
	l := &links{cut: between([]int{node}, others[:1])}
	a.setLinks(l, l.rule(ctx, a))
	h.pause(ctx, 400*ms, 1100*ms)
	witness := a.nodes[others[1]]
	witness.Kill()
	if err := a.restart(others[1], 0); err != nil {
		a.observe("%s can't be started: %v", witness.name, err)
	}
	h.pause(ctx, 600*ms, 1500*ms)
	a.setLinks(l, nil)
}

// awaitNews waits until a client receives a higher revision or a renewal.
func (a *faultyCluster) awaitNews(ctx context.Context, news func() int64) {
	for seen := news(); news() == seen && ctx.Err() == nil; {
		wait(ctx, ms)
	}
}
