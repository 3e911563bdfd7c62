package replica

import (
	"bytes"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/raftlog"
)

// MergesAlone returns the merges that go on after MakeAlone, for both shards of each:
// those whose keys are taken by an entry of the taker's log that is not applied yet.
// Later entries there have writes for all keys, so it can't continue without them.
//
// The giver's log may lack the entry that gives the keys. Then it is appended without
// Raft, as by AppendOracleMark.
func MergesAlone(
	e engine.Reader, log *raftlog.Log, shards []kv.ShardID,
) (map[kv.ShardID]*placement.Merging, error) {
	merges := map[kv.ShardID]*placement.Merging{}
	for _, shard := range shards {
		taker, after, err := lastMerge(e, log, shard)
		if err != nil {
			return nil, err
		}
		if after == nil {
			continue
		}
		applied := taker.Merge != nil && taker.Merge.Done && taker.Merge.Number == after.Number
		if !after.Done || after.Gives || applied || !slices.Contains(shards, after.With) {
			continue
		}
		giver, given, err := lastMerge(e, log, after.With)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(taker.End, giver.Start) {
			continue
		}
		merges[shard] = &placement.Merging{
			Number: after.Number, With: giver.Shard, Index: after.Index,
		}
		merges[giver.Shard] = &placement.Merging{
			Number: after.Number, With: shard, Gives: true, Done: giver.HasGiven(),
		}
		if given == nil || given.Number != after.Number || !given.Done {
			give := appendMerge(&mergeRecord{step: mergeGive, number: after.Number})
			if err := appendAlone(log, giver.Shard, give); err != nil {
				return nil, err
			}
		}
	}
	return merges, nil
}

// lastMerge returns a shard's descriptor, and its last merge after all entries of the
// log, nil if there is none.
func lastMerge(
	e engine.Reader, log *raftlog.Log, shard kv.ShardID,
) (placement.Descriptor, *placement.Merging, error) {
	st, err := loadState(e, shard)
	if err != nil {
		return st.desc, nil, err
	}
	merge := st.desc.Merge
	err = eachUnapplied(log.Group(shard), &st, kindMerge, func(index uint64, body []byte) error {
		m, err := decodeMerge(body)
		if err != nil {
			return errors.Join(kv.ErrCorrupt, err)
		}
		if m.step != mergeBegin || m.number > st.desc.MergesAfter {
			merge = m.after(merge, index)
		}
		return nil
	})
	return st.desc, merge, err
}

// eachUnapplied visits the entries of one kind that a log has beyond a state.
func eachUnapplied(
	g *raftlog.Group, st *state, kind byte, visit func(index uint64, body []byte) error,
) error {
	last, _ := g.LastIndex()
	for next := st.applied.Index + 1; next <= last; {
		entries, err := g.Entries(next, last+1, entriesBytesMax)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			next = entry.GetIndex() + 1
			if data := entry.GetData(); len(data) > 0 && data[0] == kind {
				if err := visit(entry.GetIndex(), data[1:]); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// entriesBytesMax bounds the entries that eachUnapplied reads at once.
const entriesBytesMax = 1 << 20

// after returns a shard's last merge after an entry that had an effect.
func (m *mergeRecord) after(merge *placement.Merging, index uint64) *placement.Merging {
	switch {
	case m.step == mergeBegin && (merge == nil || merge.Number < m.number):
		return &placement.Merging{Number: m.number, With: m.with, Gives: m.gives, Index: index}
	case merge == nil || merge.Number != m.number || merge.Done || m.step == mergeBegin:
		return merge
	case m.step == mergeGiveUp:
		return nil
	}
	next := *merge
	next.Done = true
	return &next
}
