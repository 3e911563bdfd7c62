package node

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// MoveShard implements kv.NodeAdmin.
func (a *clusterAdmin) MoveShard(ctx context.Context, move kv.ShardMove) (kv.ShardChange, error) {
	reports, err := a.reports(ctx)
	if err != nil {
		return kv.ShardChange{}, err
	}
	var warning string
	unchanged, err := a.changeShards(ctx, func(m *placement.Map) (next placement.Map, err error) {
		next, warning, err = m.MoveCopy(placement.Move{
			Shard: move.Shard, From: move.From, To: move.To,
		}, reports)
		return next, err
	})
	if s := a.shards.Map().Shard(move.Shard); s != nil {
		// A copy can be moved off a node that is down.
		staying := slices.DeleteFunc(slices.Clone(s.Nodes), func(id kv.NodeID) bool {
			return id == move.From
		})
		err = a.explainWait(err, staying)
	}
	return kv.ShardChange{Shard: move.Shard, Unchanged: unchanged, Warning: warning}, err
}

// mapPollPause is the time between two looks at the map, while a change of shards goes on.
const mapPollPause = 5 * time.Millisecond

// awaitMap returns the first map for which done is true, nil if ctx ends before.
func (a *clusterAdmin) awaitMap(
	ctx context.Context, done func(*placement.Map) bool,
) *placement.Map {
	ticker := time.NewTicker(mapPollPause)
	defer ticker.Stop()
	for {
		if m := a.shards.Map(); done(m) {
			return m
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// SplitShard implements kv.NodeAdmin.
func (a *clusterAdmin) SplitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	change, err := a.splitShard(ctx, at)
	return change, a.explainWait(err, a.nodesAround(at))
}

func (a *clusterAdmin) splitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	if err := a.cfg.Limits.CheckRange(&kv.RangeRequest{Range: kv.PointRange(at)}); err != nil {
		return kv.ShardChange{}, err
	}
	var merging kv.ShardID // the shard whose merge is called off, 0 for none
	var unchanged bool     // a request that only makes an automatic border stay splits nothing
	err := a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		s := m.Locate(at)
		begins := bytes.Equal(s.Range.Start, at)
		merging, unchanged = 0, begins || s.Split != nil && bytes.Equal(s.Split.At, at)
		if begins && s.Merge != nil {
			merging, unchanged = s.ID, s.Merge.CalledOff
		}
		return m.RequestBorder(at)
	})
	if err != nil {
		return kv.ShardChange{}, err
	}
	if merging != 0 {
		return kv.ShardChange{Shard: merging, Unchanged: unchanged}, a.awaitCalledOff(ctx, merging)
	}
	m := a.awaitMap(ctx, func(m *placement.Map) bool {
		return bytes.Equal(m.Locate(at).Range.Start, at)
	})
	if m == nil {
		return kv.ShardChange{}, kv.Because(kv.ErrTimeout,
			"the shard is not split yet; that goes on")
	}
	// It serves once it can be read.
	_, err = a.node.Range(ctx, kv.RangeRequest{Range: kv.PointRange(at), CountOnly: true})
	return kv.ShardChange{Shard: m.Locate(at).ID, Unchanged: unchanged}, err
}

// MergeShard implements kv.NodeAdmin.
func (a *clusterAdmin) MergeShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	change, err := a.mergeShard(ctx, at)
	return change, a.explainWait(err, a.nodesAround(at))
}

func (a *clusterAdmin) mergeShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	if len(at) == 0 {
		return kv.ShardChange{}, kv.Invalid("the first shard can't be merged into another one")
	}
	unchanged, err := a.changeShards(ctx, func(m *placement.Map) (placement.Map, error) {
		next, err := requestMerge(m, at)
		if err == nil && next.NewerThan(m) {
			err = a.checkMergeRoom(ctx, m, m.Locate(at))
		}
		return next, err
	})
	if err != nil {
		return kv.ShardChange{}, err
	}
	m := a.awaitMap(ctx, func(m *placement.Map) bool {
		s := m.Locate(at)
		return !bytes.Equal(s.Range.Start, at) || s.Merge == nil
	})
	if m == nil {
		return kv.ShardChange{}, kv.Because(kv.ErrTimeout, "the shard is not merged yet; that "+
			"goes on once all copies of both shards are well, unless a split at its key calls "+
			"it off")
	}
	s := m.Locate(at)
	if bytes.Equal(s.Range.Start, at) {
		return kv.ShardChange{}, errCalledOff(s)
	}
	return kv.ShardChange{Shard: s.ID, Unchanged: unchanged}, nil
}

// requestMerge returns the map that plans the merge at a key, m itself if there is nothing to do.
func requestMerge(m *placement.Map, at []byte) (placement.Map, error) {
	switch s := m.Locate(at); {
	case !bytes.Equal(s.Range.Start, at):
	case s.Merge == nil:
		return m.PlanMerge(at)
	case s.Merge.CalledOff:
		return *m, errCalledOff(s)
	}
	return *m, nil
}

// checkMergeRoom asks the nodes for their room, if the merge of a shard makes copies of it.
func (a *clusterAdmin) checkMergeRoom(
	ctx context.Context, m *placement.Map, s *placement.Shard,
) error {
	if len(m.MergeTargets(s)) == 0 {
		return nil
	}
	reports, err := a.reports(ctx)
	if err != nil {
		return err
	}
	return m.CheckMergeRoom(s, reports)
}

// errCalledOff is not kv.ErrConflict, after which callers would plan the merge again.
func errCalledOff(s *placement.Shard) error {
	return kv.Invalid("the merge is called off: shard %d begins at %q", uint32(s.ID), s.Range.Start)
}

// awaitCalledOff waits until a shard has given up the merge that is called off. It returns
// kv.ErrConflict if the shard was merged all the same.
func (a *clusterAdmin) awaitCalledOff(ctx context.Context, shard kv.ShardID) error {
	m := a.awaitMap(ctx, func(m *placement.Map) bool {
		s := m.Shard(shard)
		return s == nil || s.Merge == nil
	})
	switch {
	case m == nil:
		return kv.Because(kv.ErrTimeout, "the merge of shard %d is not called off yet; that "+
			"goes on once the shard has a leader, unless it has given its keys, or nodes of "+
			"an earlier version ignore it", uint32(shard))
	case m.Shard(shard) == nil:
		return kv.Because(kv.ErrConflict, "it is too late to call off the merge of shard %d, "+
			"which has given its keys: they have to be split off anew; try again later",
			uint32(shard))
	}
	return nil
}
