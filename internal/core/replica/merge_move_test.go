package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// startTarget loads shard 1, which has taken the keys of shard 2. It moves one entry at a time.
func startTarget(t *testing.T, e engine.Engine) *MergeTarget {
	g := newLeaseStates(e, 1).group
	g.state.desc.Merge = &placement.Merging{With: 2, Done: true}
	target := &MergeTarget{
		group: g, decisions: &decisions{group: g}, leases: &leaseIndex{group: g},
		splits: &Splits{group: g},
	}
	err := errors.Join(target.load(), target.decisions.load(), target.leases.load())
	if err != nil {
		t.Fatal(err)
	}
	return target
}

func commit(t *testing.T, e engine.Engine, write func(engine.Batch) error) {
	b := e.NewBatch()
	if err := errors.Join(write(b), b.Commit()); err != nil {
		t.Fatal(err)
	}
}

// atEachStep writes a state, merges it, and makes a change after each number of steps. Then it
// checks after each further step, with and without restarts.
func atEachStep(
	t *testing.T, write func(engine.Batch) error, change func(*MergeTarget, engine.Batch) error,
	check func(*MergeTarget),
) {
	for steps, more := 0, true; more; steps++ {
		for _, restarts := range []bool{false, true} {
			e := memory.New()
			commit(t, e, write)
			target := startTarget(t, e)
			commit(t, e, target.beginMoving)
			for range steps {
				more = target.work()
			}
			commit(t, e, func(b engine.Batch) error { return change(target, b) })
			if check(target); restarts {
				target = startTarget(t, e)
			}
			for check(target); target.work(); {
				check(target)
			}
			check(startTarget(t, e))
			if _, err := e.Get(unmovedKey(1)); !errors.Is(err, engine.ErrNotFound) {
				t.Errorf("the note is left: %v", err)
			}
		}
	}
}

func TestMergeKeepsTheLaterLeaseState(t *testing.T) {
	var none keyspace.LeaseState
	active := keyspace.LeaseState{GrantID: 7}
	closing := keyspace.LeaseState{GrantID: 7, Closing: true}
	const forgotten = 3
	cases := map[kv.LeaseID]struct{ own, given, want keyspace.LeaseState }{
		1:         {none, active, active},
		2:         {active, none, active},
		forgotten: {none, active, none},
		4:         {closing, active, closing},
		5:         {active, closing, closing},
		6:         {closing, keyspace.LeaseState{GrantID: 8}, keyspace.LeaseState{GrantID: 8}},
	}
	atEachStep(t, func(b engine.Batch) (err error) {
		for id, c := range cases {
			err = errors.Join(err, putLeaseState(b, 1, id, c.own), putLeaseState(b, 2, id, c.given))
		}
		return err
	}, func(target *MergeTarget, b engine.Batch) error {
		forget := appendLeaseStates(nil, []leaseStateChange{{forgotten, leaseForgotten, 7}})
		return target.leases.apply(b, nil, forget[1:])
	}, func(target *MergeTarget) {
		for id, c := range cases {
			if got, _ := target.leases.states.get(id); got != c.want {
				t.Fatalf("%+v: %+v", c, got)
			}
		}
	})
}

func TestMergeKeepsOutcomes(t *testing.T) {
	ids := []wire.TxnID{{Node: 1, Seq: 1}, {Node: 1, Seq: 2}, {Node: 2, Seq: 1}}
	forgotten := ids[1]
	atEachStep(t, func(b engine.Batch) (err error) {
		for _, id := range ids {
			rec := &decideRecord{txn: id, commit: true, revision: 9}
			rec.others = []wire.Part{{Shard: 3}}
			key := txnKey(2, keyspace.KindOutcome, id)
			err = errors.Join(err, b.Set(key, appendDecide(nil, rec)))
		}
		return err
	}, func(target *MergeTarget, b engine.Batch) error {
		return target.decisions.applyForget(b, nil, appendForget(nil, []wire.TxnID{forgotten}))
	}, func(target *MergeTarget) {
		for _, id := range ids {
			o := target.decisions.outcomeOf(id)
			if (o == nil) != (id == forgotten) || o != nil && (o.revision != 9 || o.unresolved) {
				t.Fatalf("transaction %v: %+v", id, o)
			}
		}
	})
}

// An earlier version has copied the records, or a snapshot has brought them. Since then the target
// has forgotten a lease.
func TestRecordsAreNotMovedWithoutTheNote(t *testing.T) {
	e := memory.New()
	commit(t, e, func(b engine.Batch) error {
		return errors.Join(putLeaseState(b, 2, 1, keyspace.LeaseState{GrantID: 7}),
			b.Set(takenKey(2), []byte{takenUncopied}))
	})
	target := startTarget(t, e)
	for more := true; more; more = target.work() {
		if target.leases.Active(nil, 1) {
			t.Fatal("the lease is active again")
		}
	}
	if !isWhole(e.Get(takenKey(2))) {
		t.Error("the history was not moved")
	}
}

// The repair of leases after a recovery asks for one lease after the other. It must not miss those
// whose states are not moved yet.
func TestNextLeaseWaitsForTheStates(t *testing.T) {
	e := memory.New()
	commit(t, e, func(b engine.Batch) error {
		return putLeaseState(b, 2, 1, keyspace.LeaseState{GrantID: 7})
	})
	target := startTarget(t, e)
	commit(t, e, target.beginMoving)
	for target.reshaping.movingLeases {
		target.work()
	}
	l := target.leases
	l.queue, l.locks = &queue{proposals: &proposals{}}, &locks{}
	if l.submitKeys(0, Origin{}, &wire.Lease{Next: true}, &Output{}); len(l.keys) != 1 {
		t.Error("the request does not wait")
	}
}

// To take a damaged record for a missing one would abort a committed transaction, or activate a
// closed lease.
func TestDamagedRecordsOfTheSourceStopTheReplica(t *testing.T) {
	txn, e := wire.TxnID{Node: 1, Seq: 1}, memory.New()
	commit(t, e, func(b engine.Batch) error {
		return errors.Join(b.Set(txnKey(2, keyspace.KindOutcome, txn), []byte{0xff}),
			b.Set(keyspace.LeaseMetaKey(nil, 2, 1), []byte{0xff}))
	})
	target := startTarget(t, e)
	commit(t, e, target.beginMoving)
	for what, read := range map[string]func(){
		"outcome of transaction": func() { target.decisions.outcomeOf(txn) },
		"state of lease":         func() { target.leases.Active(nil, 1) },
	} {
		func() {
			defer func() {
				if reason, _ := recover().(string); !strings.Contains(reason, what) {
					t.Errorf("%s: it stops with %q", what, reason)
				}
			}()
			read()
		}()
	}
}
