package replica

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

func TestOutcomesAreForgottenInAnyOrder(t *testing.T) {
	d := &decisions{group: &group{}, outcomes: map[wire.TxnID]*outcome{}}
	for _, seq := range []uint64{1, 2, 3, 2, 4, 5} {
		d.add(&decideRecord{txn: wire.TxnID{Node: 1, Seq: seq}, commit: true})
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

// Old aborts are forgotten but for the last of each series. Their tries stay refused, also after
// a restart.
func TestForgottenAbortsStayRefused(t *testing.T) {
	p := newPartsTest(t)
	d, keep := p.replica.decisions, wire.Instant(p.replica.cfg.Timing.KeepOutcomes)
	const other = 5 << seriesBits
	for _, seq := range []uint64{20, 40, 30, other + 7, other + 9} {
		p.replica.recovery.abort(wire.TxnID{Node: 9, Seq: seq})
	}
	p.commit()
	p.replica.recovery.tickOutcomes(p.now+keep+1, &Output{})
	p.commit()
	for _, when := range []string{"at first", "after a restart"} {
		if len(d.outcomes) != 2 {
			t.Errorf("%s: %d outcomes are kept, want 2", when, len(d.outcomes))
		}
		for id, want := range map[wire.TxnID]wire.Code{
			{Node: 9, Seq: 20}: wire.CodeAborted, {Node: 9, Seq: 30}: wire.CodeAborted,
			{Node: 9, Seq: 40}: wire.CodeAborted, {Node: 9, Seq: other + 7}: wire.CodeAborted,
			{Node: 9, Seq: 41}: wire.CodeOK, {Node: 9, Seq: other - 1}: wire.CodeOK,
			{Node: 8, Seq: 20}: wire.CodeOK,
		} {
			if got := p.replica.prepares.refusal(&wire.Prepare{Txn: id, Primary: 1}); got != want {
				t.Errorf("%s: a Prepare of %v gets %v, want %v", when, id, got, want)
			}
		}
		foreign := &wire.Prepare{Txn: wire.TxnID{Node: 9, Seq: 20}, Primary: 2}
		if got := p.replica.prepares.refusal(foreign); got != wire.CodeOK {
			t.Errorf("%s: a try that another shard decides gets %v", when, got)
		}
		if err := d.load(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestUnconfirmedOutcomesStayUnsettled(t *testing.T) {
	d := &decisions{group: &group{}, outcomes: map[wire.TxnID]*outcome{}}
	add := func(seq uint64, others ...wire.Part) {
		id := wire.TxnID{Node: 1, Seq: seq}
		d.add(&decideRecord{txn: id, commit: true, others: others}).since = 1
	}
	forget := func(seq uint64) {
		entry := appendForget(nil, []wire.TxnID{{Node: 1, Seq: seq}})
		if err := d.applyForget(memory.New().NewBatch(), nil, entry); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(when string, first uint64) {
		if list := d.unsettled(); len(list) == 0 || list[0].txn.Seq != first {
			t.Errorf("%s: %d are unsettled, want those from %d on", when, len(list), first)
		}
	}
	for seq := range uint64(4) {
		add(seq)
	}
	add(4, wire.Part{})
	add(5)
	expect("at first", 4)
	forget(0)
	expect("without the first", 4)
	forget(2)
	expect("without another", 4)
	add(3, wire.Part{})
	expect("after one came again", 3)
	d.stepDown(nil)
	expect("in a new term", 1)
}

// An abort is certain only for the locks that it has released, also after a restart.
func TestAbortAnswersItsOwnLocks(t *testing.T) {
	p, id := newPartsTest(t), wire.TxnID{Node: 9, Seq: 1}
	p.submit(1, wire.Request{Prepare: &wire.Prepare{
		Txn: id, Primary: 1, Locks: []wire.Lock{{Range: manyKeys}},
	}})
	p.finish()
	p.replica.recovery.abort(id)
	p.commit()
	p.must(p.replica.decisions.load())
	o, index := p.replica.decisions.outcomeOf(id), p.answer(1).Prepared.PrepareIndex
	if !o.answers(&wire.Decide{PrepareIndex: index}) ||
		o.answers(&wire.Decide{PrepareIndex: index - 1}) {
		t.Errorf("locks of index %d have the outcome %+v", index, o)
	}
}

// A leader of an earlier version also forgets a highest abort. The next one takes its place.
func TestHighestAbortMayBeForgotten(t *testing.T) {
	d := newPartsTest(t).replica.decisions
	first, next := wire.TxnID{Node: 9, Seq: 1}, wire.TxnID{Node: 9, Seq: 2}
	d.add(&decideRecord{txn: first})
	err := d.applyForget(memory.New().NewBatch(), nil, appendForget(nil, []wire.TxnID{first}))
	if d.add(&decideRecord{txn: next}); err != nil || len(d.order) != 0 || len(d.outcomes) != 1 {
		t.Errorf("%d of %d outcomes are to be forgotten; %v", len(d.order), len(d.outcomes), err)
	}
}
