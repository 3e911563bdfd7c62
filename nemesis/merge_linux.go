package main

import (
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/verdict"
)

// merge merges a shard into the one before it.
type merge struct{ shard int }

func (m merge) String() string { return "merge a shard into the one before it" }

func (m merge) begin(ctx context.Context, a *faultyCluster) error {
	ctx, cancel := context.WithTimeout(ctx, splitMax)
	defer cancel()
	shards, err := a.everybody.Shards(ctx)
	shards = slices.DeleteFunc(shards, func(s verdict.Shard) bool { return s.ID.IsTenant() })
	if err != nil || len(shards) < 3 { // the first one is the system shard
		a.observe("there is nothing to merge: %d shards, %v", len(shards), err)
		return nil
	}
	s := shards[2+m.shard%(len(shards)-2)]
	begin := time.Now()
	into, err := a.everybody.MergeShard(ctx, []byte(*s.Start))
	if err != nil {
		a.observe("the merge of shard %d is not made yet: %v", s.ID, err)
		return nil
	}
	took := time.Since(begin).Round(time.Millisecond)
	a.observe("shard %d is merged into %d after %v", s.ID, into.Shard, took)
	return nil
}

// end does nothing: a merge can't be undone, and continues by itself.
func (m merge) end(context.Context, *faultyCluster) error { return nil }
