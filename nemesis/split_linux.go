package main

import (
	"context"
	"time"
)

// split splits a shard at a key.
type split struct{ at string }

func (s split) String() string { return "split the shard at " + s.at }

// splitMax is the time limit for a split, as other faults may be active.
const splitMax = 2 * time.Second

func (s split) begin(ctx context.Context, a *faultyCluster) error {
	ctx, cancel := context.WithTimeout(ctx, splitMax)
	defer cancel()
	begin := time.Now()
	split, err := a.everybody.SplitShard(ctx, []byte(s.at))
	if err != nil {
		a.observe("the split at %s is not made yet: %v", s.at, err)
		return nil
	}
	took := time.Since(begin).Round(time.Millisecond)
	a.observe("shard %d begins at %s after %v", split.Shard, s.at, took)
	return nil
}

// end does nothing: a split can't be undone, and continues by itself.
func (s split) end(context.Context, *faultyCluster) error { return nil }
