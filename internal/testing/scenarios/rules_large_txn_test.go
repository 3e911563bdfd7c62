package scenarios

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

func shortAnswers(b *replica.Bounds) { b.AnswerBytesMax, b.ClearedKeysMax = 500, 4 }

// guardedDeletes deletes the prefixes y and b, and puts c, if b5 exists. Or else it puts d.
func guardedDeletes() worker.Request {
	remove := func(prefix string) kv.Op {
		return kv.Op{Delete: &kv.DeleteRequest{Range: kv.PrefixRange([]byte(prefix))}}
	}
	return worker.Request{Clears: true, Txn: &kv.TxnRequest{
		Compares: []kv.Compare{{Key: []byte("b5"), Target: kv.CompareVersion, Number: 1}},
		Success:  []kv.Op{remove("y"), puts("c", "new").Txn.Success[0], remove("b")},
		Failure:  puts("d", "else").Txn.Success,
	}}
}

// Two transactions would delete more keys than they may list. One does, and the other's compare
// fails.
func TestLargeDeletesInTransaction(t *testing.T) {
	const keys = 30
	for _, c := range []struct {
		splitAt []string
		tenant  bool
	}{{}, {splitAt: []string{"b2", "m"}}, {tenant: true}} {
		prove(t, setting{splitAt: c.splitAt, bounds: shortAnswers}, func(st *cluster) {
			ask := st.node(3).ask
			if c.tenant {
				ask = st.addTenant().askTenant
			}
			do := func(o *op) *worker.Reply {
				r := st.await(o)
				st.must(r.Err)
				return r
			}
			for i := range keys {
				do(ask(puts(fmt.Sprint("b", i), "v", fmt.Sprint("y", i), "v")))
			}
			first, second := ask(guardedDeletes()), ask(guardedDeletes())
			won, lost := do(first).Txn, do(second).Txn
			if lost.Succeeded {
				won, lost = lost, won
			}
			if !won.Succeeded || lost.Succeeded || won.Results[0].Delete.Deleted != keys ||
				won.Results[2].Delete.Deleted != keys {
				st.Failf("answers %+v and %+v", won, lost)
			}
			left := do(ask(worker.Request{Range: &kv.RangeRequest{}})).Range.KVs
			if len(left) != 2 || left[0].CreateRevision != won.Revision ||
				left[1].CreateRevision != lost.Revision {
				st.Failf("%v and %v have left %+v", won.Revision, lost.Revision, left)
			}
		})
	}
}
