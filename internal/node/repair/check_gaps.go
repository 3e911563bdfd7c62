package repair

import (
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// checkGaps looks for entries between the spans of the shards, where there must be
// none.
func (c *checker) checkGaps() error {
	var owned []keyspace.Span
	for _, s := range c.shards {
		if s.described {
			owned = append(owned, keyspace.Spans(s.id, s.desc.Range())...)
			if split := s.desc.Split; split != nil {
				owned = append(owned, keyspace.Spans(split.Child, kv.Range{End: []byte{}})...)
			}
		} else {
			owned = append(owned, keyspace.MetaSpan(s.id))
		}
	}
	owned = append(owned, keyspace.Span{
		Start: []byte{byte(keyspace.SpaceNode)}, End: []byte{byte(keyspace.SpaceNode) + 1},
	})
	slices.SortFunc(owned, func(a, b keyspace.Span) int { return slices.Compare(a.Start, b.Start) })
	var end []byte
	for _, span := range owned {
		if slices.Compare(span.Start, end) > 0 {
			if err := c.checkGap(keyspace.Span{Start: end, End: span.Start}); err != nil {
				return err
			}
		}
		if slices.Compare(span.End, end) > 0 {
			end = span.End
		}
	}
	return c.checkGap(keyspace.Span{Start: end})
}

// checkGap reports all entries in a span that belongs to no shard.
func (c *checker) checkGap(gap keyspace.Span) error {
	return c.eachIn(gap, func(key, _ []byte) error {
		if user, rev, err := keyspace.ParseVersionKey(key); err == nil {
			return c.report(keyName(key), "the version of %q at %v lies in no shard of this node",
				user, rev)
		}
		if shard, rev, _, err := keyspace.ParseHistoryKey(key); err == nil {
			return c.report(keyName(key), "the history of shard %v at %v is here, the shard is not",
				shard, rev)
		}
		return c.report(keyName(key), "it belongs to no shard of this node")
	})
}

// checkLogs compares each shard with its log.
func (c *checker) checkLogs() error {
	if c.logs == nil {
		return nil // the log has problems of its own
	}
	for _, s := range c.shards {
		if !s.readable {
			continue
		}
		if err := c.checkShardLog(s, c.logs[s.id]); err != nil {
			return err
		}
	}
	for _, shard := range slices.Sorted(maps.Keys(c.logs)) {
		g := c.logs[shard]
		held := slices.ContainsFunc(c.shards, func(s *checkedShard) bool { return s.id == shard })
		first, _ := g.FirstIndex()
		if last, _ := g.LastIndex(); !held && last >= first && !c.wasRemoved(shard) {
			err := c.report(c.join(datadir.LogDir), "it holds entries %d to %d of shard %v, "+
				"of which the engine holds nothing", first, last, shard)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkShardLog checks that the log, nil if missing, continues where the engine ends.
// The engine may be ahead: a snapshot is installed there first, and may replace entries
// that the log doesn't know to be committed. For the last entry it rarely does
// (mustSaveHard in package replica).
func (c *checker) checkShardLog(s *checkedShard, g *raftlog.Group) error {
	if g == nil {
		if s.applied.Index > 1 && c.identity != nil && c.identity.Role == wire.RoleFounder {
			return c.report(s.where(), "the log has nothing of it, the engine has applied up to %d",
				s.applied.Index)
		}
		return nil // the shard had only begun
	}
	first, _ := g.FirstIndex()
	last, _ := g.LastIndex()
	commit := g.HardState().GetCommit()
	term, err := g.Term(s.applied.Index)
	switch {
	case first > s.applied.Index+1:
		return c.report(s.where(), "the log begins at index %d, but the engine has applied "+
			"only up to %d", first, s.applied.Index)
	case commit > last:
		return c.report(s.where(), "index %d is committed, but the log ends at %d", commit, last)
	case err == nil && commit >= s.applied.Index && term != s.applied.Term:
		return c.report(s.where(), "entry %d is of term %d in the log, but was applied with "+
			"term %d", s.applied.Index, term, s.applied.Term)
	}
	return nil
}

// wasRemoved reports whether the node has deleted its replica of a shard. If its log is
// still there, the next start deletes that.
func (c *checker) wasRemoved(shard kv.ShardID) bool {
	_, err := c.engine.Get(keyspace.NodeShardKey(keyspace.KindRemoved, shard))
	return err == nil
}
