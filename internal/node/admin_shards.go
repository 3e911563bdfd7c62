package node

import (
	"bytes"
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// MoveShard implements kv.NodeAdmin.
func (a *clusterAdmin) MoveShard(ctx context.Context, move kv.ShardMove) (kv.ShardChange, error) {
	var warning string
	change := func(m *placement.Map, r *placement.Reports) (next placement.Map, err error) {
		mv := placement.Move{Shard: move.Shard, From: move.From, To: move.To}
		next, warning, err = m.MoveCopy(mv, r)
		return next, err
	}
	unchanged, err := a.request(ctx, change)
	if s := a.shards.Map().Shard(move.Shard); s != nil {
		// A replica can be moved off a node that is down.
		staying := slices.DeleteFunc(slices.Clone(s.Nodes), func(id kv.NodeID) bool {
			return id == move.From
		})
		err = a.outage().ExplainWait(err, staying)
	}
	return kv.ShardChange{Shard: move.Shard, Unchanged: unchanged, Warning: warning}, err
}

// SplitShard implements kv.NodeAdmin.
func (a *clusterAdmin) SplitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	change, err := a.splitShard(ctx, at)
	return change, a.outage().ExplainWait(err, a.shards.Map().NodesAround(at))
}

func (a *clusterAdmin) splitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	limits := kv.Limits{KeyBytesMax: kv.ShortKeyBytes}
	if err := limits.CheckRange(&kv.RangeRequest{Range: kv.PointRange(at)}); err != nil {
		return kv.ShardChange{}, err
	}
	var merging kv.ShardID // the shard whose merge is called off, 0 for none
	var unchanged bool     // a request that only makes an automatic border stay splits nothing
	err := a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		unchanged, merging = m.BorderAt(at)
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
	return change, a.outage().ExplainWait(err, a.shards.Map().NodesAround(at))
}

func (a *clusterAdmin) mergeShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	if len(at) == 0 {
		return kv.ShardChange{}, kv.Invalid("the first shard can't be merged into another one")
	}
	merge := func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		return m.RequestMerge(at, r)
	}
	unchanged, err := a.request(ctx, merge)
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
		return kv.ShardChange{}, s.CalledOffError()
	}
	return kv.ShardChange{Shard: s.ID, Unchanged: unchanged}, nil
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
			"goes on once the shard has a leader, unless it has given its keys", uint32(shard))
	case m.Shard(shard) == nil:
		return kv.Because(kv.ErrConflict, "it is too late to call off the merge of shard %d, "+
			"which has given its keys: they have to be split off anew; try again later",
			uint32(shard))
	}
	return nil
}
