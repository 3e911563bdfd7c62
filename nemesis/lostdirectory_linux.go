package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// lostDirectory makes one follower of a leader lag behind, and another lose its
// directory, so that only the leader has the last answered writes. Then it disconnects
// the leader. The other two must not continue without it.
type lostDirectory struct {
	shard int
	// lag is how long the first follower receives nothing, isolation how long the
	// leader is disconnected.
	lag, isolation time.Duration
}

func (f *lostDirectory) String() string {
	return fmt.Sprintf("a follower of shard %d is behind by %v, one loses its directory, and the "+
		"leader is cut off for %v", f.shard, f.lag, f.isolation)
}

func (f *lostDirectory) begin(ctx context.Context, a *faultyCluster) error {
	leader := victim{leads: true, shard: f.shard}.find(ctx, a)
	followers := a.followers(ctx, f.shard, leader)
	if len(followers) < 2 {
		a.observe("shard %d has no two followers", f.shard)
		return nil
	}
	late, lost := followers[0], followers[1]
	a.observe("n%d leads shard %d; n%d is behind, n%d forgets", leader+1, f.shard, late+1, lost+1)
	deaf, blind := &links{}, &links{}
	a.setLinks(deaf, rule{{leader, late}: cut, {lost, late}: cut})
	wait(ctx, f.lag)
	p := a.nodes[lost]
	p.Kill()
	err := p.deleteDirectory()
	alone := &links{of: []victim{{node: leader}}, in: true, out: true}
	a.setLinks(blind, alone.rule(ctx, a))
	a.setLinks(deaf, nil)
	err = errors.Join(err, a.restart(lost, 0))
	wait(ctx, f.isolation)
	a.setLinks(blind, nil)
	return err
}

func (f *lostDirectory) end(context.Context, *faultyCluster) error { return nil }

// followers returns the nodes that have a shard and answer, without its leader.
func (a *faultyCluster) followers(ctx context.Context, shard, leader int) []int {
	var list []int
	for _, st := range a.statuses(ctx) {
		for _, s := range st.Shards {
			if node := a.indexOf(&st, st.Node); int(s.ID) == shard && node != leader && node >= 0 {
				list = append(list, node)
			}
		}
	}
	slices.Sort(list)
	return list
}
