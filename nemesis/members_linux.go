package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// move moves a copy of a shard. Its numbers choose among the shards, the shard's nodes,
// and the other nodes.
type move struct {
	shard, from, to int
	ofTenant        bool
}

func (m move) String() string {
	if m.ofTenant {
		return "move a copy of a tenant"
	}
	return "move a copy of a shard"
}

func (m move) begin(ctx context.Context, a *faultyCluster) error {
	ctx, cancel := context.WithTimeout(ctx, splitMax)
	defer cancel()
	mv, err := m.choose(ctx, a)
	if err == nil {
		_, err = a.everybody.MoveShard(ctx, mv)
	}
	if err != nil {
		a.observe("no copy moves: %v", err)
		return nil
	}
	a.observe("a copy of shard %d moves from node %d to node %d", mv.Shard, mv.From, mv.To)
	return nil
}

func (m move) choose(ctx context.Context, a *faultyCluster) (kv.ShardMove, error) {
	view, err := a.everybody.Cluster(ctx)
	view.Shards = slices.DeleteFunc(view.Shards, func(s verdict.Shard) bool {
		return s.ID.IsTenant() != m.ofTenant
	})
	if err != nil || len(view.Shards) == 0 {
		return kv.ShardMove{}, fmt.Errorf("the shards are unknown: %w", err)
	}
	s := view.Shards[m.shard%len(view.Shards)]
	var holders, others []kv.NodeID
	for _, r := range s.Replicas {
		holders = append(holders, r.Node)
	}
	for _, n := range view.Nodes {
		if !slices.Contains(holders, n.ID) {
			others = append(others, n.ID)
		}
	}
	if len(holders) == 0 || len(others) == 0 {
		return kv.ShardMove{}, fmt.Errorf("shard %d is on %v", s.ID, holders)
	}
	return kv.ShardMove{
		Shard: s.ID, From: holders[m.from%len(holders)], To: others[m.to%len(others)],
	}, nil
}

// end does nothing: a move continues by itself.
func (move) end(context.Context, *faultyCluster) error { return nil }

// drain moves all copies away from a node, and at the end lets it get some again.
type drain struct{ node int }

func (d drain) String() string { return fmt.Sprintf("drain n%d", d.node+1) }

func (d drain) begin(ctx context.Context, a *faultyCluster) error {
	if err := d.set(ctx, a, true); err != nil {
		a.observe("n%d may not be drained: %v", d.node+1, err)
	}
	return nil
}

func (d drain) end(ctx context.Context, a *faultyCluster) error {
	return insist(ctx, func() error { return d.set(ctx, a, false) })
}

func (d drain) set(ctx context.Context, a *faultyCluster, drained bool) error {
	ctx, cancel := context.WithTimeout(ctx, splitMax)
	defer cancel()
	n, err := a.everybody.Node(ctx, a.nodes[d.node].name)
	if err != nil {
		return err
	}
	if _, err = a.everybody.DrainNode(ctx, n.ID, drained); errors.Is(err, kv.ErrUnfinished) {
		return nil
	}
	return err
}

// rejoin removes a node, and kills a process while its copies move. Once it has left, it
// joins as a new node.
type rejoin struct {
	node   int
	victim victim
	after  time.Duration
}

func (r rejoin) String() string {
	return fmt.Sprintf("remove n%d, kill %v after %v, join anew", r.node+1, r.victim, r.after)
}

func (r rejoin) begin(ctx context.Context, a *faultyCluster) error {
	p := a.nodes[r.node]
	p.ExpectExit(true)
	defer p.ExpectExit(false)
	var id kv.NodeID
	err := insist(ctx, func() error {
		n, err := a.everybody.Node(ctx, p.name)
		id = n.ID
		return err
	})
	if err == nil {
		err = insist(ctx, func() error { return a.beginRemoval(ctx, id) })
	}
	if err != nil {
		return err
	}
	wait(ctx, r.after)
	crash := kill{victims: []victim{r.victim}}
	err = errors.Join(crash.begin(ctx, a), crash.end(ctx, a), insist(ctx, func() error {
		return a.hasLeft(ctx, p, id)
	}))
	if err != nil {
		return err
	}
	a.observe("%s has left, and joins", p.name)
	return errors.Join(p.deleteDirectory(), a.restart(r.node, 0))
}

func (rejoin) end(context.Context, *faultyCluster) error { return nil }

// beginRemoval waits only briefly for a removal, so that the next fault strikes in its midst.
func (a *faultyCluster) beginRemoval(ctx context.Context, id kv.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	err := a.everybody.RemoveNode(ctx, id)
	if errors.Is(err, kv.ErrUnfinished) || errors.Is(err, kv.ErrNodeNotFound) {
		return nil
	}
	return err
}

// hasLeft returns nil once a node has ended by itself, and no other lists it.
func (a *faultyCluster) hasLeft(ctx context.Context, p *process, id kv.NodeID) error {
	if p.Running() {
		return fmt.Errorf("%s was removed, and still runs", p.name)
	}
	for _, st := range a.statuses(ctx) {
		if slices.ContainsFunc(st.Nodes, func(n kv.NodeStatus) bool { return n.ID == id }) {
			return fmt.Errorf("%s has ended, and is still a member", p.name)
		}
	}
	return nil
}

// insistMax is longer than any fault lasts, and than all copies of a node take to move.
const insistMax = 90 * time.Second

// insist calls try until it succeeds, and returns its last error if that takes too long.
func insist(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, insistMax)
	defer cancel()
	for {
		if err := try(); err == nil || ctx.Err() != nil {
			return err
		}
		wait(ctx, 100*time.Millisecond)
	}
}
