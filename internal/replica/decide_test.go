package replica

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/engine/memory"
	"github.com/miruvor/miruvor/internal/wire"
)

func TestOutcomesAreForgottenInAnyOrder(t *testing.T) {
	d := &decisions{group: &group{}, outcomes: map[wire.TxnID]*outcome{}}
	for _, seq := range []uint64{1, 2, 3, 2, 4, 5} {
		d.add(&decideRecord{txn: wire.TxnID{Node: 1, Seq: seq}})
	}
	for _, c := range []struct{ forget, left []uint64 }{
		{[]uint64{1}, []uint64{2, 3, 4, 5}},
		{[]uint64{4, 2, 9}, []uint64{3, 5}},
		{[]uint64{5, 3}, nil},
	} {
		var ids []wire.TxnID
		for _, seq := range c.forget {
			ids = append(ids, wire.TxnID{Node: 1, Seq: seq})
		}
		err := d.applyForget(memory.New().NewBatch(), nil, appendForget(nil, ids))
		var left []uint64
		for _, o := range d.order {
			left = append(left, o.txn.Seq)
		}
		if err != nil || !slices.Equal(left, c.left) || len(d.outcomes) != len(left) {
			t.Errorf("after %v: %v in order, of %d; %v", c.forget, left, len(d.outcomes), err)
		}
	}
}
