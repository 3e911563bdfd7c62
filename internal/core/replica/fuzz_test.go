package replica

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3/raftpb"
)

// seedEntries are possible entries of a log, in a valid order. A prepare index of 0
// stands for any.
func seedEntries() [][]byte {
	write := mvcc.Write{Key: []byte("c"), Value: []byte("v"), Create: 400, Version: 1, Lease: 7}
	part := mvcc.AppendPart(nil, &mvcc.Part{Writes: []mvcc.Write{write}, Subs: []uint32{1}})
	txn := wire.TxnID{Node: 3, Seq: 9}
	prepare := *somePrepare
	prepare.txn = txn
	clears := prepareRecord{
		txn: wire.TxnID{Node: 3, Seq: 10}, primary: 2, lower: 401,
		locks: []wire.Lock{{Range: kv.Range{Start: []byte("a"), End: []byte("d")}, Write: true}},
	}
	deletes := func(sub uint32, key string) mvcc.Part {
		return mvcc.Part{
			Writes: []mvcc.Write{{Key: []byte(key), Tombstone: true}}, Subs: []uint32{sub},
		}
	}
	return [][]byte{
		appendLeaseStates(nil, []leaseStateChange{{7, leaseActive, 1}, {8, leaseActive, 2}}),
		appendEffect([]byte{kindEffects}, effect{seq: 1, rev: 300, writes: []mvcc.Write{
			{Key: []byte("a"), Value: []byte("v"), Create: 300, Version: 1, Lease: 7},
			{Key: []byte("b"), Tombstone: true, PrevLease: 7},
		}}),
		appendPrepare([]byte{kindPrepare}, &prepare),
		appendDecide([]byte{kindDecide}, &decideRecord{
			txn: txn, commit: true, revision: 400, effect: part,
			others: []wire.Part{{Shard: 4, PrepareIndex: 17, Effect: part}},
		}),
		appendLeaseStates(nil, []leaseStateChange{{8, leaseClosing, 2}, {7, leaseForgotten, 1}}),
		appendPrepare([]byte{kindPrepare}, somePrepare),
		appendResolve([]byte{kindResolve}, &resolveRecord{
			txn: somePrepare.txn, commit: true, revision: 401, effect: part,
		}),
		appendForget([]byte{kindForget}, []wire.TxnID{txn}),
		appendFloor(nil, 300), appendMark(nil, 1000), appendAlarmChange(nil, someChange),
		appendPrepare([]byte{kindPrepare}, &clears),
		appendDecide([]byte{kindDecide}, &decideRecord{
			txn: clears.txn, commit: true, revision: 402,
			effect: mvcc.AppendClear(nil, mvcc.Clear{Sub: 2}),
		}),
		appendClear([]byte{kindClear}, &clearRecord{
			txn: clears.txn, next: []byte("c"), part: deletes(2, "b"),
		}),
		appendClear([]byte{kindClear}, &clearRecord{txn: clears.txn, part: deletes(3, "c")}),
	}
}

// FuzzEntries applies any entries to a replica, each with its size in a byte before it.
// Either they are refused, or the replica's state in memory is the one that it would
// load after a restart.
func FuzzEntries(f *testing.F) {
	var all []byte
	for _, data := range seedEntries() {
		framed := append([]byte{byte(len(data))}, data...)
		f.Add(framed)
		all = append(all, framed...)
	}
	f.Add(all)
	f.Fuzz(func(t *testing.T, data []byte) {
		c := newCluster(t, 1, DefaultBounds(), ReadLease)
		defer c.close()
		n := c.nodes[0]
		n.input(func(r *Replica, _ *Output) { r.Campaign() })
		c.settle()
		r, b := n.replica, n.engine.NewBatch()
		for len(data) > 0 {
			size := min(int(data[0]), len(data)-1)
			entry := data[1 : 1+size]
			data = data[1+size:]
			if size > 0 && entry[0] == kindLeases {
				continue // only in the system shard
			}
			e := &raftpb.Entry{
				Index: new(r.state.applied.Index + 1), Term: new(r.role.term), Data: entry,
			}
			if r.applyEntry(b, e) != nil {
				return // the replica would stop, and never commit the batch
			}
			r.state.applied.Index, r.state.applied.Term = e.GetIndex(), e.GetTerm()
		}
		c.must(putApplied(b, r.cfg.Shard, keyspace.KindApplied, r.state.applied))
		c.must(b.Commit())
		known := knowledge(r)
		state, err := loadState(n.engine, r.cfg.Shard)
		c.must(err)
		if !reflect.DeepEqual(state, r.state) {
			t.Fatalf("%+v is known, %+v is found", r.state, state)
		}
		c.must(r.load())
		if found := knowledge(r); !slices.Equal(known, found) {
			t.Fatalf("%q is known, %q is found", known, found)
		}
	})
}

// knowledge describes a replica's transactions and leases.
func knowledge(r *Replica) (list []string) {
	for _, h := range r.locks.order {
		rec := appendPrepare(nil, &h.prepareRecord)
		list = append(list, fmt.Sprintf("%d %x", h.prepareIndex, rec))
		if c := h.clear; c != nil {
			list = append(list, fmt.Sprintf("%v clears at %v, next %q, %d",
				h.txn, c.rev, c.next, c.sub))
		}
	}
	for id, o := range r.decisions.outcomes {
		list = append(list, fmt.Sprint(id, o.state, o.revision, o.unresolved))
	}
	if r.cfg.Shard != kv.SystemShard {
		for _, id := range leasesOf(r) {
			state, _ := r.leaseIndex.states.get(id)
			list = append(list, fmt.Sprint(id, state))
		}
	}
	list = append(list, fmt.Sprint("alarms ", r.alarms.applied, ", mark ", r.oracleMark.mark))
	slices.Sort(list)
	return list
}

// FuzzSmallRecords: a decoded floor, mark or effect encodes to the same bytes, except
// for uvarints that were longer than necessary.
func FuzzSmallRecords(f *testing.F) {
	f.Add(appendFloor(nil, 300)[1:])
	f.Add(appendMark(nil, kv.RevisionMax)[1:])
	for _, data := range seedEntries()[:2] {
		f.Add(data[1:])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		check := func(what string, err error, again []byte) {
			if err == nil && len(again) > len(body) {
				t.Fatalf("%s: %x is written as %x", what, body, again)
			}
		}
		floor, err := decodeFloor(body)
		check("floor", err, appendFloor(nil, floor)[1:])
		revision, err := decodeMark(body)
		check("mark", err, appendMark(nil, revision)[1:])
		e, rest, err := decodeEffect(body)
		if err != nil {
			return
		}
		again := appendEffect(nil, e)
		check("effect", nil, append(again, rest...))
		twice, left, err := decodeEffect(again)
		if err != nil || len(left) > 0 || !bytes.Equal(appendEffect(nil, twice), again) {
			t.Fatalf("%x is read again as %+v, %v", again, twice, err)
		}
	})
}
