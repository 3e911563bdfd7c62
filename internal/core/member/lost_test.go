package member

import (
	"errors"
	"maps"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// A second recovery adds its shards, and only for the peers that it names.
func TestMarkLost(t *testing.T) {
	s := newTestCluster(t, 3)
	s.start(1, 11)
	s.start(2, 22)
	s.talk()
	e := s.engines[1]
	for shard, peers := range [][]kv.NodeID{{2, 3}, {2}} {
		b, shards := e.NewBatch(), Recovered("").With(kv.ShardID(shard), 7)
		if err := errors.Join(MarkLost(b, e, peers, shards), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	lost, err := LoadLost(e)
	if err != nil || !lost.Has(2, 22) || lost.Has(2, 23) || !lost.Has(3, 0) {
		t.Fatalf("%v, %v", lost, err)
	}
	for peer, want := range map[kv.NodeID]map[kv.ShardID]uint64{2: {0: 7, 1: 7}, 3: {0: 7}, 4: {}} {
		if got := maps.Collect(lost.Without(peer).All()); !maps.Equal(got, want) {
			t.Errorf("without %v: %v, want %v", peer, got, want)
		}
	}
}

// The only node that is left has never met the lost ones. A new directory of one of them doesn't
// wait for the others.
func TestUnmetLostPeerIsReplaced(t *testing.T) {
	s := newTestCluster(t, 5)
	s.start(5, 55)
	b := s.engines[5].NewBatch()
	err := MarkLost(b, s.engines[5], s.group[:4], Recovered("").With(0, 7))
	if err := errors.Join(err, b.Commit()); err != nil {
		t.Fatal(err)
	}
	s.start(5, 0)
	s.start(1, 11)
	s.talk()
	s.want(1, wire.RoleReplacement)
	if got := s.members[5].Peers()[1].ReplicaIncarnation(); got != 11 {
		t.Errorf("node 5 knows incarnation %v of node 1", got)
	}
}

func TestRecoveredIsBounded(t *testing.T) {
	var shards Recovered
	for shard := range kv.ShardID(1000) {
		shards = shards.With(shard, 1)
	}
	if got := len(maps.Collect(shards.All())); got != recoveredMax {
		t.Errorf("it has %d shards", got)
	}
}

var errUnreadable = errors.New("unreadable")

// unreadable is an engine whose iterators end with an error.
type unreadable struct{ engine.Reader }

type failedIter struct{ engine.Iterator }

func (failedIter) First() bool  { return false }
func (failedIter) Error() error { return errUnreadable }

func (u unreadable) NewIter(start, end []byte) (engine.Iterator, error) {
	it, err := u.Reader.NewIter(start, end)
	return failedIter{it}, err
}

// Marks that can't be read must not be taken for none.
func TestUnreadableMarks(t *testing.T) {
	e := store(t, func(b engine.Batch) error { return b.Set(keyspace.LostKey(2, 22), nil) })
	if lost, err := LoadLost(unreadable{e}); !errors.Is(err, errUnreadable) {
		t.Errorf("%v, %v", lost, err)
	}
}

// FuzzLost: a mark is either found or refused as damaged.
func FuzzLost(f *testing.F) {
	f.Add([]byte("1234567812345678"), []byte("123412345678"))
	f.Add([]byte("1234567812345678"), []byte("1"))
	f.Add([]byte("1"), []byte{})
	f.Fuzz(func(t *testing.T, ids, value []byte) {
		key := append(keyspace.NodeKey(keyspace.KindLost), ids...)
		lost, err := LoadLost(store(t, func(b engine.Batch) error { return b.Set(key, value) }))
		whole := len(ids) == 16 && len(value)%recoveredBytes == 0
		if whole != (len(lost) == 1) || whole == errors.Is(err, kv.ErrCorrupt) {
			t.Fatalf("%x: %x is read as %v, %v", ids, value, lost, err)
		}
	})
}
