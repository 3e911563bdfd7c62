package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// merge plans to merge the shard that begins at a key into the one before it.
func (st *cluster) merge(at string) {
	next, err := st.node(1).Map().PlanMerge([]byte(at))
	st.must(err)
	st.node(1).ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
}

// mergedAll reports whether all nodes know that one shard remains, and have no other.
func (st *cluster) mergedAll() bool {
	for _, h := range st.others() {
		h.Flush() // the other shard stays until all have the keys on stable storage
	}
	for _, h := range st.others() {
		if m := h.Map(); len(m.Shards) != 1 || m.PlansMerge() || h.Replica(2) != nil {
			return false
		}
	}
	return true
}

// A node is down when a merge is planned. Both shards continue, and are merged when it
// is back.
func TestMergeWaitsForNode(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		last := st.node(3)
		st.Wait(2 * time.Second) // the nodes tell each other that they can merge shards
		last.Crash()
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Wait(8 * time.Second)
		for _, h := range st.others(last) {
			if r := h.Replica(2); r == nil || r.Descriptor().HasGiven() {
				st.Failf("%v has given the keys of the second shard", h.ID)
			}
		}
		last.Start()
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.agree()
	})
}

// restartWithout crashes a node, and restarts the others, which so forget what it has told.
func (st *cluster) restartWithout(down *node) {
	for _, h := range st.nodes {
		h.Kill()
	}
	for _, h := range st.others(down) {
		h.Start()
	}
	st.Wait(5 * time.Second)
}

// change has the system shard take a map, and returns its refusal.
func (st *cluster) change(next placement.Map, err error) error {
	st.must(err)
	req := worker.Request{Map: &wire.MapRequest{Next: next.Encode()}}
	return st.await(st.node(1).ask(req)).Err
}

// After its first change a cluster needs no word from a node that is down, to split or to plan a
// merge. That holds for any number of restarts, and also if the node has no copies.
func TestVersionsSurviveRestarts(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		prove(t, setting{nodes: nodes, splitAt: []string{"m"}}, func(st *cluster) {
			h, last := st.node(1), st.nodes[nodes-1]
			st.Wait(2 * time.Second) // the nodes tell each other their versions
			first := *h.Map()
			first.System.Epoch++
			for _, n := range st.nodes {
				first.Nodes = append(first.Nodes, placement.Node{ID: n.ID, Name: n.ID.String()})
			}
			st.must(st.change(first, nil))
			st.restartWithout(last)
			st.must(st.change(h.Map().PlanSplit([]byte("c"))))
			st.Until("the split", 30*time.Second, func() bool { return len(h.Map().Shards) == 3 })
			st.restartWithout(last)
			st.must(st.change(h.Map().PlanMerge([]byte("c"))))
		})
	}
}

// A node that is down has at least the release that founded the cluster.
func TestFirstChangeWithoutFounder(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h := st.node(1)
		st.Wait(2 * time.Second)
		st.restartWithout(st.node(3))
		st.must(st.change(h.Map().PlanSplit([]byte("c"))))
		st.Until("the split", 30*time.Second, func() bool { return len(h.Map().Shards) == 2 })
	})
}

// So it has for nodes that have replaced founders: they learn the release from their peers.
func TestFirstChangeByReplacements(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		for _, h := range st.nodes {
			h.Wipe()
			h.Start()
			st.Until("all nodes to be level", 60*time.Second, st.Healthy)
		}
		st.restartWithout(st.node(3))
		st.must(st.change(st.node(1).Map().PlanSplit([]byte("c"))))
	})
}

// A node dies when the merge moves the keys. The others continue with them at once, and
// the node takes them over when it is back.
func TestMergeSurvivesNode(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		last := st.node(3)
		st.node(1).put("a", "1")
		st.node(1).put("z", "1")
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Until("the keys to be given", 10*time.Second, func() bool {
			r := st.leader(2).Replica(2)
			return r.Descriptor().HasGiven()
		})
		last.Crash()
		st.Until("the map to follow", 10*time.Second, func() bool {
			return len(st.node(1).Map().Shards) == 1
		})
		last.Start()
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.agree()
	})
}

// No replica has to count the keys that it has taken.
func TestMergeKeepsCounts(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.node(1).put("a", "1")
		st.node(1).put("z", "1")
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Until("the keys to be taken", 10*time.Second, func() bool {
			return st.node(3).Replica(1).Descriptor().HasTaken()
		})
		for _, h := range st.others() {
			if h.Replica(1).IsCounting() {
				st.Failf("%v has keys that are not counted", h.ID)
			}
		}
		st.agree()
	})
}

// A merge does not begin while a replica of either shard says that it still counts its keys.
func TestMergeWaitsForCounts(t *testing.T) {
	for shard := kv.ShardID(1); shard <= 2; shard++ {
		prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
			st.Wait(2 * time.Second)
			slow := st.others(st.leader(shard))[0]
			st.node(1).put("a", "1") // so that neither shard is idle
			st.node(1).put("z", "1")
			st.claimBacklog(shard, wire.Backlog{Counting: true}, slow)
			st.merge("m")
			if st.Wait(3 * time.Second); st.node(1).Replica(1).Descriptor().HasTaken() ||
				len(st.node(1).Map().Shards) == 1 {
				st.Failf("the shards are merged while %v counts %v", slow.ID, shard)
			}
			st.Drop = nil
			st.Until("one shard", 30*time.Second, st.mergedAll)
			st.agree()
		})
	}
}

// A lease ends while the history of a merged shard is still being moved.
func TestLeaseEndsAmidMerge(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}, bounds: smallParts}, func(st *cluster) {
		h := st.node(1)
		st.grant(7, 100)
		h.write(attaches(7, "x", "y"))
		for range 1000 {
			h.put("z", "1")
		}
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Until("the new map", 10*time.Second, func() bool { return len(h.Map().Shards) == 1 })
		h.revoke(7)
		h.expect("y", "")
		if !st.leader(1).Replica(1).HasHistoryToCopy() {
			st.Failf("the lease has ended only after the history was moved")
		}
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.agree()
	})
}

// A node leads a shard that was split and merged again, and its map still plans that
// split. It does not split the shard a second time.
func TestOldSplitPlanAfterMerge(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.node(1).put("a", "1")
		st.node(1).put("z", "1")
		st.Wait(2 * time.Second)
		st.split("m")
		st.merge("m")
		st.Until("one shard", 30*time.Second, st.mergedAll)
		next := st.others(st.leader(1))[0] // the present leader knows that it made the split
		st.transfer(1, next)
		next.Replica(1).Splits().Plan(&placement.Split{At: []byte("m"), Child: 2}, 0)
		st.node(1).put("z", "2")
		st.Wait(2 * time.Second)
		for _, h := range st.others() {
			if h.Replica(2) != nil || h.Replica(1).Descriptor().Split != nil {
				st.Failf("%v has split the shard again", h.ID)
			}
		}
		st.agree()
	})
}

// callOffMerge calls off the merge at a key, which the first node's map must plan.
func (st *cluster) callOffMerge(at string) {
	next, err := st.node(1).Map().RequestBorder([]byte(at))
	st.must(err)
	st.node(1).ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
}

// mergesNothing reports whether the first node knows of no merge, in its map or its replicas.
func (st *cluster) mergesNothing() bool {
	h := st.node(1)
	return !h.Map().PlansMerge() && !h.Replica(1).Descriptor().IsFixed() &&
		!h.Replica(2).Descriptor().IsFixed()
}

// A merge that waits for a node is called off. It is not made when the node is back, but a
// later one is.
func TestMergeIsCalledOff(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		last := st.node(3)
		st.Wait(2 * time.Second)
		last.Crash()
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Wait(time.Second)
		st.callOffMerge("m")
		st.Until("the merge to end", 2*time.Second, st.mergesNothing)
		last.Start()
		st.Wait(8 * time.Second)
		if shards := st.node(1).Map().Shards; len(shards) != 2 {
			st.Failf("the shards are %+v", shards)
		}
		st.merge("m")
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.agree()
	})
}

// A merge is called off while the shard admits no transactions, and waits for the lock of one.
// It admits them again.
func TestMergeIsCalledOffWhileDraining(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		h := st.node(3)
		st.Wait(2 * time.Second)
		st.Hold = asks(h, st.leader(1), func(q *wire.Request) bool { return q.Prepare != nil })
		o := h.ask(puts("b", "1", "y", "1"))
		st.Settle()
		st.merge("m")
		st.Until("the merge to begin", time.Second, func() bool {
			return st.leader(2).Replica(2).Descriptor().IsFixed()
		})
		st.callOffMerge("m")
		put := h.ask(puts("z", "1"))
		// Soon another node leads, which would admit it anyway.
		st.Until("a put", 200*time.Millisecond, func() bool { return put.reply != nil })
		st.must(put.reply.Err)
		st.Until("the merge to end", 2*time.Second, st.mergesNothing)
		st.Hold = nil
		st.await(o)
		st.agree()
	})
}

// A merge is called off when the keys are given, and the other shard has not taken them yet.
// That is too late.
func TestMergeIsCalledOffTooLate(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.node(1).put("z", "1")
		st.Wait(2 * time.Second)
		st.Hold = asks(st.leader(2), st.leader(1), func(q *wire.Request) bool {
			return q.Merge != nil && q.Merge.Step == wire.MergeTake
		})
		st.merge("m")
		st.Until("the keys to be given", 10*time.Second, func() bool {
			return st.leader(2).Replica(2).Descriptor().HasGiven()
		})
		st.callOffMerge("m")
		st.Wait(2 * time.Second)
		st.Hold = nil
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.node(1).expect("z", "1")
		st.agree()
	})
}

// A merge stays open until all replicas have the keys. What they reported of an earlier merge
// does not count.
func TestSecondMergeAwaitsItsOwnReports(t *testing.T) {
	prove(t, setting{splitAt: []string{"m", "t"}}, func(st *cluster) {
		h, last := st.node(1), st.node(3)
		hasMerged := func(shards int) bool {
			for _, h := range st.nodes {
				if h.Runs() {
					h.Flush()
				}
			}
			return len(h.Map().Shards) == shards && len(h.Map().OpenMerges()) == 0
		}
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Until("two shards", 30*time.Second, func() bool { return hasMerged(2) })
		st.Wait(2 * time.Second)
		st.merge("t")
		st.Until("the keys to be given", 10*time.Second, func() bool {
			return st.leader(3).Replica(3).Descriptor().HasGiven()
		})
		last.Crash()
		for range 10 {
			if st.Wait(time.Second); hasMerged(1) {
				st.Failf("the merge is closed without %v", last.ID)
			}
		}
		last.Start()
		st.Until("one shard", 30*time.Second, func() bool { return hasMerged(1) })
	})
}
