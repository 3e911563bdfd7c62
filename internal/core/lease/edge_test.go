package lease

import (
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A lease whose time is up can do nothing any more, though nobody has noticed.
func TestTimeIsUpAtTheDeadline(t *testing.T) {
	var l Lessor
	l.Lead(1)
	if _, err := l.Grant(0, 7, 10); err != nil {
		t.Fatal(err)
	}
	deadline := wire.Instant(10 * time.Second)
	if s := l.State(deadline-1, 7); s != Alive {
		t.Errorf("just before its time is up: %v", s)
	}
	if s := l.State(deadline, 7); s != Ending {
		t.Errorf("when its time is up: %v", s)
	}
}

func TestLoadingTakesNoTimeFromLeases(t *testing.T) {
	var l Lessor
	l.Lead(1)
	l.Load(0, 7, &keyspace.LeaseRecord{GrantID: 1, TTLSeconds: 2, LeftMillis: 2000})
	l.Delay(8 * time.Second)
	deadline := wire.Instant(10 * time.Second)
	if expired := l.Advance(deadline-1, allApplied); len(expired) > 0 {
		t.Error("it expires early")
	}
	if expired := l.Advance(deadline, allApplied); len(expired) != 1 {
		t.Error("it does not expire")
	}
}

// Records that were handed over do not change with the lease.
func TestRecordsStayAsTheyAre(t *testing.T) {
	var l Lessor
	l.Lead(1)
	if _, err := l.Grant(0, 7, 10); err != nil {
		t.Fatal(err)
	}
	for _, shard := range []kv.ShardID{5, 6, 7, 8, 9} {
		l.Attach(7, shard, 0)
	}
	_, changes := l.Take()
	want := slices.Clone(changes[0].Record.Shards)
	l.Attach(7, 1, 0)
	if got := changes[0].Record.Shards; !slices.Equal(got, want) {
		t.Errorf("shards %v have become %v", want, got)
	}
}

// A shard may know a GrantID of this term that the Lessor has not assigned yet.
func TestGrantAfterAdopt(t *testing.T) {
	var l Lessor
	l.Lead(3)
	const adopted = 3<<32 + 1
	l.Adopt(0, 7, adopted)
	l.Adopt(0, 8, 9<<32)
	l.Revoke(0, 7)
	l.Remove(7)
	if _, err := l.Grant(0, 7, 10); err != nil {
		t.Fatal(err)
	}
	if got := l.GrantID(7); got <= adopted || got >= 4<<32 {
		t.Errorf("the GrantID is %x, after %x in term 3", got, uint64(adopted))
	}
}

// A recovery may undo splits, and their IDs are used again. Neither must hide a shard from a lease.
func TestFirstFutureAfterRecovery(t *testing.T) {
	var l Lessor
	l.Lead(2)
	l.Load(0, 7, &keyspace.LeaseRecord{
		GrantID: 1, TTLSeconds: 60, LeftMillis: 60_000, Shards: []kv.ShardID{1}, FirstFuture: 9,
	})
	expectLogged := func(want kv.ShardID) {
		t.Helper()
		if _, changes := l.Take(); len(changes) != 1 || changes[0].Record.FirstFuture != want {
			t.Fatalf("%+v, want a record with %v", changes, want)
		}
	}
	l.Attach(7, 1, 5)
	expectLogged(5)
	l.Attach(7, 2, 8)
	expectLogged(5)
	l.Adopt(0, 7, 1)
	expectLogged(0)
}

// allApplied is the last applied batch of a log that takes no time.
const allApplied = ^uint64(0)

func TestRenewalCatchesUpWithASlowLog(t *testing.T) {
	const commit = wire.Instant(3 * time.Second)
	var l Lessor
	l.Lead(1)
	granted, _ := l.Grant(0, 7, 10)
	l.Take()
	l.Advance(commit, granted-1)
	if batch := l.Extend(commit, 7); batch != granted {
		t.Errorf("once batch %d is applied, the answer waits for %d", granted, batch)
	}
}
