package sim

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// overtakenWrites lets transactions over several shards be applied while writes with lower
// revisions still wait for the oracle's answer.
func overtakenWrites(cfg *Config) {
	cfg.Shape.Shards = min(max(2, cfg.Shape.Shards), 3)
	cfg.Load.Overtakers, cfg.Load.Contenders = 8, 0
	cfg.Load.Clients = cfg.Load.tasks() + cfg.Load.Overtakers + 2
	cfg.Load.Think, cfg.Load.Rest = 20*time.Millisecond, 0
	cfg.Faults.SlowOracle, cfg.Faults.Lag = 0.5, 0
}

// slowOracleMax is time enough for a transaction over shards to commit, and too little for the
// oracle's clients to ask again.
const slowOracleMax = 60 * time.Millisecond

// slowOracle draws the extra delay of an answer of the oracle. Later ones on the link stay behind
// it: a leader drops revisions that arrive after higher ones.
func (n *network) slowOracle(l link, m *wire.Message) time.Duration {
	c, p := n.c, n.c.cfg.Faults.SlowOracle
	if p == 0 || m.Response == nil || m.Response.Oracle == nil || c.healed {
		return 0
	}
	var late time.Duration
	if until := n.slowUntil[l]; until > c.now {
		late = time.Duration(until-c.now) + 2*c.cfg.Net.DelayMean
	} else if c.chance(p) {
		late = c.between(0, slowOracleMax)
	}
	n.slowUntil[l] = c.now + Time(late)
	return late
}

// overtaking writes over the first and the last shard, and then asks how another key lies to the
// latest revisions. Other clients write that key meanwhile.
type overtaking struct{ crossed bool }

func (o *overtaking) draw(cl *client) *Op {
	c := cl.c
	last := len(c.keys.perShard) - 1
	key := c.keys.perShard[last][0]
	write := kv.Op{Put: &kv.PutRequest{Key: key}}
	if o.crossed {
		o.crossed = false
		return &Op{Txn: cl.askRevisions(last, write)}
	}
	switch n := c.rng.IntN(10); {
	case n < 5:
		o.crossed = true
		own := c.keys.taskKeys(fmt.Sprint("over", cl.id), max(2, last+1))
		return &Op{Txn: &kv.TxnRequest{Success: []kv.Op{
			{Put: &kv.PutRequest{Key: own[0]}}, {Put: &kv.PutRequest{Key: own[len(own)-1]}},
		}}}
	case n < 6:
		return single(kv.Op{Delete: &kv.DeleteRequest{Range: kv.PointRange(key)}})
	}
	return single(write)
}

// askRevisions draws a transaction with a put, and with a compare or a selection by revisions.
func (cl *client) askRevisions(shard int, write kv.Op) *kv.TxnRequest {
	c, key := cl.c, write.Put.Key
	if c.chance(0.2) {
		read := &kv.RangeRequest{Range: c.keys.within(c.rng, shard), WantCount: true}
		if c.chance(0.5) {
			read.Revision = cl.recentRevision()
		}
		return &kv.TxnRequest{Success: []kv.Op{{Range: cl.maySelect(read)}, write}}
	}
	compare := kv.Compare{
		Key: key, Target: kv.CompareMod, Relation: kv.Relation(c.rng.IntN(4)),
		Number: int64(cl.recentRevision()),
	}
	if c.chance(0.3) {
		compare.Target = kv.CompareCreate
	}
	return &kv.TxnRequest{
		Compares: []kv.Compare{compare}, Success: []kv.Op{write}, Failure: []kv.Op{get(key)},
	}
}

// recentRevision returns the highest revision that the client has seen, or the one before.
func (cl *client) recentRevision() kv.Revision {
	return max(kv.FirstRevision, cl.revision-kv.Revision(cl.c.rng.IntN(2)))
}
