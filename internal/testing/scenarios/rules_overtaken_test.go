package scenarios

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// overtaken is a put that creates "n". The oracle has given it rev, but the answer is held. Its
// shard has applied a transaction over shards at rev+1, which has put "z".
type overtaken struct {
	leader *node
	put    *op
	rev    kv.Revision
}

// overtake leads a cluster of twoShards there. The put has to come after the locks: a Prepare
// waits until earlier writes have their revisions.
func (st *cluster) overtake() overtaken {
	oracle, leader := st.leader(kv.SystemShard), st.leader(2)
	rev := leader.put("a", "1") + 1
	st.Hold = func(m *sim.Message) bool {
		return isOracleAnswer(m) || m.Response != nil && m.Response.Prepared != nil
	}
	cross := oracle.ask(puts("a", "2", "z", "2"))
	st.Settle()
	put := leader.ask(puts("n", "1"))
	st.Settle()
	st.Hold = isOracleAnswer
	st.must(st.await(cross).Err)
	st.Until("the transaction to overtake the put", time.Second, func() bool {
		return leader.Replica(2).Applied().Revision == rev+1 && put.reply == nil
	})
	return overtaken{leader, put, rev}
}

// run sends a transaction while the put waits, and then lets the oracle's answers arrive.
func (w overtaken) run(txn *kv.TxnRequest) *kv.TxnResponse {
	st := w.leader.st
	o := w.leader.ask(worker.Request{Txn: txn})
	st.Settle()
	st.Heal()
	if got := st.awaitTxn(w.put).Revision; got != w.rev {
		st.Failf("the put has %v, want %v", got, w.rev)
	}
	resp := st.awaitTxn(o)
	if resp.Revision <= w.rev {
		st.Failf("a transaction is at %v, but %v was told before", resp.Revision, w.rev+1)
	}
	return resp
}

func (st *cluster) awaitTxn(o *op) *kv.TxnResponse {
	st.must(st.await(o).Err)
	return o.reply.Txn
}

// putsIf returns a transaction that puts "y" if a compare holds.
func putsIf(c kv.Compare) *kv.TxnRequest {
	txn := puts("y", "1").Txn
	txn.Compares = []kv.Compare{c}
	return txn
}

// readsAndPuts returns a transaction that reads the keys from "n" on, and then puts "y".
func readsAndPuts(read kv.RangeRequest) *kv.TxnRequest {
	read.Start = []byte("n")
	return &kv.TxnRequest{Success: append([]kv.Op{{Range: &read}}, puts("y", "1").Txn.Success...)}
}

// A write without a revision need not be later than all that is applied.
func TestCompareWithOvertakenWrite(t *testing.T) {
	for name, c := range map[string]struct {
		// Its Number counts from the revision of the put.
		kv.Compare
		holds bool
	}{
		"mod less":       {kv.Compare{Target: kv.CompareMod, Relation: kv.Less, Number: 1}, true},
		"mod equal":      {kv.Compare{Target: kv.CompareMod}, true},
		"mod not equal":  {kv.Compare{Target: kv.CompareMod, Relation: kv.NotEqual}, false},
		"create equal":   {kv.Compare{Target: kv.CompareCreate}, true},
		"create greater": {kv.Compare{Target: kv.CompareCreate, Relation: kv.Greater}, false},
		"mod of a range": {kv.Compare{Target: kv.CompareMod, RangeEnd: []byte("o")}, true},
	} {
		t.Run(name, func(t *testing.T) {
			prove(t, twoShards, func(st *cluster) {
				w, compare := st.overtake(), c.Compare
				compare.Key, compare.Number = []byte("n"), int64(w.rev)+c.Number
				if got := w.run(putsIf(compare)).Succeeded; got != c.holds {
					st.Failf("the compare is %v for a key of %v", got, w.rev)
				}
				st.agree()
			}, mutant.CompareOvertaken)
		})
	}
}

// If the oracle's answer is lost, the put gets a later revision, and the compare goes on with that.
func TestCompareOutlastsLostRevision(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		w := st.overtake()
		o := w.leader.ask(worker.Request{Txn: putsIf(kv.Compare{
			Key: []byte("n"), Target: kv.CompareMod, Relation: kv.Greater, Number: int64(w.rev),
		})})
		st.Drop = isOracleAnswer
		st.Settle()
		st.Heal()
		if !st.awaitTxn(o).Succeeded {
			st.Failf("mod > %v is false for a key of %v", w.rev, st.awaitTxn(w.put).Revision)
		}
		st.agree()
	})
}

// A filter or a sort by revision places an overtaken write before the one that overtook it.
func TestSelectionWithOvertakenWrite(t *testing.T) {
	const rev = 4 // of the put
	inParts := twoShards
	inParts.bounds = func(b *replica.Bounds) { b.PartKeysMax = 1 }
	for name, c := range map[string]struct {
		kv.Selection
		want string
	}{
		"max mod":       {kv.Selection{MaxMod: rev}, "no"},
		"max create":    {kv.Selection{MinCreate: rev, MaxCreate: rev}, "n"},
		"min mod":       {kv.Selection{MinMod: rev + 1, Best: 1}, "z"},
		"last modified": {kv.Selection{SortBy: kv.SortByMod, Descending: true, Best: 1}, "z"},
		"first created": {kv.Selection{SortBy: kv.SortByCreate, Best: 2}, "on"},
	} {
		scenario := func(st *cluster) {
			st.node(1).put("o", strings.Repeat("v", 40<<10)) // short answers are not pruned
			resp := st.overtake().run(readsAndPuts(kv.RangeRequest{Select: &c.Selection}))
			if got := selectedKeys(&c.Selection, resp.Results[0].Range.KVs); got != c.want {
				st.Failf("the keys %q are selected, want %q", got, c.want)
			}
		}
		t.Run(name, func(t *testing.T) { prove(t, twoShards, scenario) })
		t.Run(name+" in parts", func(t *testing.T) { prove(t, inParts, scenario) })
	}
}

// selectedKeys finishes a selection, as etcd's API does, and joins the keys.
func selectedKeys(s *kv.Selection, pairs []kv.KeyValue) string {
	pairs = slices.DeleteFunc(pairs, func(p kv.KeyValue) bool { return !s.Passes(&p) })
	slices.SortFunc(pairs, func(a, b kv.KeyValue) int { return s.Compare(&a, &b) })
	var keys []byte
	for i := range pairs {
		if s.Best == 0 || i < s.Best {
			keys = append(keys, pairs[i].Key...)
		}
	}
	return string(keys)
}

// A transaction that writes, and reads at the revision that has overtaken a put, gets what a later
// read gets there. If its own answer from the oracle comes first, the put gives up its revision.
func TestPastReadWithOvertakenWrite(t *testing.T) {
	for _, reordered := range []bool{false, true} {
		t.Run(fmt.Sprint("reordered=", reordered), func(t *testing.T) {
			prove(t, twoShards, func(st *cluster) {
				w, want := st.overtake(), 2
				read := kv.RangeRequest{Revision: w.rev + 1, WantCount: true}
				first := w.leader.ask(worker.Request{Txn: readsAndPuts(read)})
				if st.Settle(); reordered {
					slices.Reverse(st.Messages)
					want = 1
				}
				st.Heal()
				st.awaitTxn(w.put)
				for _, o := range []*op{first, w.leader.ask(first.Request)} {
					got := st.awaitTxn(o).Results[0].Range
					if len(got.KVs) != want || got.Count != int64(want) {
						st.Failf("request %d reads %+v, want %d keys", o.ID, got, want)
					}
				}
				st.agree()
			})
		})
	}
}
