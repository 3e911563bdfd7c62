package sim

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// CompactOp is a client's compaction, and its response.
type CompactOp struct {
	Revision kv.Revision
	Response *wire.Compacted
}

func (o *CompactOp) String() string {
	text := fmt.Sprintf("compact at %v", o.Revision)
	if o.Response != nil {
		text += fmt.Sprintf(" = floor %v, current %v", o.Response.Floor, o.Response.Current)
	}
	return text
}

// compactionClient is a client that compacts at any revision, and reads around that
// revision.
type compactionClient struct {
	c  *tenant
	id int
	// floor is the last revision that it asked to compact.
	floor kv.Revision
}

// startCompactionClients starts the compaction clients. Their ids follow those of all
// other clients.
func (c *tenant) startCompactionClients() {
	for i := range c.load.Compactors {
		j := &compactionClient{c: c, id: len(c.clients) + 100 + i}
		j.begin()
	}
}

// compactionThink is the mean pause between two operations of a client.
const compactionThink = 60 * time.Millisecond

// futureBy is how far a revision lies in the future that must be refused.
const futureBy = 100_000_000

// begin starts the next operation after a pause, until the cluster is healed.
func (j *compactionClient) begin() {
	c := j.c
	c.after(c.think(compactionThink), func() {
		if c.isLoaded() {
			j.next()
		}
	})
}

func (j *compactionClient) next() {
	c := j.c
	n := c.anybody()
	if !n.serves() {
		j.begin()
		return
	}
	op := j.draw()
	op.ID, op.Client, op.Node = c.nextOp(), j.id, n.id
	op.then = j.begin
	c.ask(n, op)
}

// draw returns now and then a compaction or a bump, and else a read around the last one.
func (j *compactionClient) draw() *Op {
	c := j.c
	if c.chance(0.15) || j.floor == 0 {
		rev := j.target()
		if rev < j.floor+futureBy {
			j.floor = max(j.floor, rev)
		}
		return &Op{Compact: &CompactOp{Revision: rev}}
	}
	if c.chance(0.01) {
		return &Op{Txn: &kv.TxnRequest{}, BumpTo: j.known() + 1<<c.rng.IntN(12)}
	}
	shard := c.keys.shard(c.rng)
	read := &kv.RangeRequest{
		Range: c.keys.anywhere(c.rng), Serializable: c.chance(0.2),
		Revision: max(1, j.floor+kv.Revision(c.rng.IntN(4))-1),
	}
	if c.chance(0.7) {
		read.Hold = c.chance(0.02) // seldom, since it stops sweeps for seconds
		return &Op{Range: read}
	}
	read.Range, read.Serializable = c.keys.within(c.rng, shard), false
	return single(kv.Op{Range: read})
}

// target is a revision to compact at: mostly a known one, at times one that must be
// refused.
func (j *compactionClient) target() kv.Revision {
	c, known := j.c, j.known()
	switch c.rng.IntN(12) {
	case 0:
		return known + futureBy
	case 1:
		return max(1, j.floor-kv.Revision(c.rng.IntN(2)))
	case 2, 3:
		return known
	}
	if known <= j.floor {
		return known
	}
	return j.floor + 1 + kv.Revision(c.rng.Int64N(int64(known-j.floor)))
}

// known returns the highest revision that a client has seen.
func (j *compactionClient) known() kv.Revision {
	known := kv.FirstRevision
	for _, cl := range j.c.clients {
		known = max(known, cl.revision)
	}
	return known
}
