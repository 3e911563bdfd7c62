package move

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// RunWholeCopy loses the source while its follower replays a large revision or starts over. A
// forced promotion must give all of the old keys, or all of the new ones.
func RunWholeCopy(seed uint64) Result { return simulate(seed, (*world).loseSourceAmidReplay) }

// largeKeys values of largeBytes are more than the follower puts into one entry.
const largeKeys, largeBytes = 3, 1400 << 10

func (w *world) loseSourceAmidReplay() {
	w.calm = true
	source := w.found("a", 1, nil)
	w.primary = source
	source.putAll([]byte("old"))
	c := w.found("b", 1, source)
	c.readAll()
	value := []byte("new")
	startsOver := w.oneIn(2)
	if !startsOver || w.oneIn(4) {
		value = append(value, make([]byte, largeBytes)...)
	}
	c.cuts++
	source.putAll([]byte("old"))
	if at := source.putAll(value); startsOver {
		source.eventually("a compaction", func(p *process) error {
			return errOf(p.Compact(w.ctx, at))
		})
	}
	c.cuts--
	c.crashAfterSteps(1 + w.rng.IntN(10))
	c.cuts++
	w.calm = false
	c.insist(follow.Request{Force: true})
	kvs := c.readAll()
	differs := func(v kv.KeyValue) bool { return v.ModRevision != kvs[0].ModRevision }
	if len(kvs) != largeKeys || slices.ContainsFunc(kvs, differs) {
		w.failf("the promoted copy is not whole")
	}
	w.reach(string(kvs[0].Value[:3]) + " keys")
	w.withoutFaults(c.Heal)
	c.CompareReplicas()
}

// crashAfterSteps lets the cluster lose power after so many steps of a replay, or when it is done.
func (c *cluster) crashAfterSteps(steps int) {
	c.followed = func(req *wire.Follow, resp *wire.Followed) {
		if !req.Stores() && req.Op != wire.FollowPush {
			return
		}
		if steps--; steps > 0 {
			return
		}
		if resp.Mode == wire.ModeCopying {
			c.w.reach("amid a copy")
		} else if resp.Partial {
			c.w.reach("amid a revision")
		}
		c.w.await(forever, func() bool { return false })
	}
	c.w.await(5*time.Second, func() bool { return steps <= 0 })
	c.followed = nil
	for _, n := range c.Nodes {
		n.Crash()
	}
	c.startAll()
}

// putAll gives largeKeys keys a value, in one revision.
func (c *cluster) putAll(value []byte) (at kv.Revision) {
	var txn kv.TxnRequest
	for i := range largeKeys {
		put := &kv.PutRequest{Key: fmt.Append(nil, i), Value: value}
		txn.Success = append(txn.Success, kv.Op{Put: put})
	}
	c.eventually("a write", func(p *process) error {
		resp, err := p.Txn(c.w.ctx, txn)
		at = resp.Revision
		return err
	})
	return at
}

func (c *cluster) readAll() (kvs []kv.KeyValue) {
	c.eventually("a read", func(p *process) error {
		resp, err := p.store.Range(c.w.ctx, kv.RangeRequest{})
		kvs = resp.KVs
		return err
	})
	return kvs
}
