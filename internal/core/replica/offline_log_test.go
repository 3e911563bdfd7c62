package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A recovery finds the revisions and shards of a batch that is only in the log.
func TestRecoveryReadsBatchesInTheLog(t *testing.T) {
	c := newCluster(t, 3, DefaultBounds(), ReadLease)
	defer c.close()
	s := c.node(1)
	upTo := func(offset uint32) []byte {
		part := mvcc.Part{
			Writes: []mvcc.Write{{Key: []byte("k"), Tombstone: true}}, Subs: []uint32{0},
		}
		return mvcc.AppendBatch(nil, []mvcc.BatchPart{{Part: part}, {Offset: offset, Part: part}})
	}
	decide := decideRecord{
		commit: true, revision: 100, effect: upTo(2),
		others: []wire.Part{{Shard: 7, Effect: upTo(5)}},
	}
	resolve := resolveRecord{commit: true, revision: 200, effect: upTo(3)}
	for _, step := range []struct {
		entry []byte
		want  kv.Revision
	}{{decide.entry(), 105}, {resolve.entry(), 203}} {
		c.must(appendAlone(s.log, c.shard.ID, step.entry))
		got, err := LastRevision(s.engine, s.log.Group(c.shard.ID), c.shard.ID)
		if got != step.want || err != nil {
			t.Errorf("the last revision is %v, %v; want %v", got, err, step.want)
		}
	}
	got, err := LastPartner(s.engine, s.log.Group(c.shard.ID), c.shard.ID)
	if got != 7 || err != nil {
		t.Errorf("the last partner is %v, %v; want shard 7", got, err)
	}
}
