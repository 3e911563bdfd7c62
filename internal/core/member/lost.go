package member

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Recovered lists shards that go on without some lost nodes, in the form that is stored and sent.
// Each has a member epoch: a copy with a lower one is of the group before the recovery.
type Recovered string

const (
	// recoveredBytes is the size of one shard in a Recovered.
	recoveredBytes = 4 + 8
	// recoveredMax bounds the shards of a Recovered, which has to fit into a hello. One of them
	// is enough to tell an old directory.
	recoveredMax = 128
)

// With returns r with one more shard, unless it is full.
func (r Recovered) With(shard kv.ShardID, epoch uint64) Recovered {
	record := binary.BigEndian.AppendUint32(nil, uint32(shard))
	return r.join(Recovered(binary.BigEndian.AppendUint64(record, epoch)))
}

func (r Recovered) join(more Recovered) Recovered {
	r += more
	return r[:min(len(r), recoveredMax*recoveredBytes)]
}

// All returns the shards with their epochs.
func (r Recovered) All() iter.Seq2[kv.ShardID, uint64] {
	return func(yield func(kv.ShardID, uint64) bool) {
		for rest := []byte(r); len(rest) >= recoveredBytes; rest = rest[recoveredBytes:] {
			shard := kv.ShardID(binary.BigEndian.Uint32(rest))
			if !yield(shard, binary.BigEndian.Uint64(rest[4:])) {
				return
			}
		}
	}
}

// Lost has the marks of MarkLost: for each peer its directories, with the shards that went on
// without them.
type Lost map[kv.NodeID]map[kv.Incarnation]Recovered

// unmet is the incarnation that a node gives for a lost directory that it never met. It tells a new
// directory of that peer that it had another one: the peers that knew that may all be lost.
const unmet = ^kv.Incarnation(0)

// Has reports whether a directory of a peer is marked. The incarnation is 0 for a peer of which
// none was known.
func (l Lost) Has(peer kv.NodeID, inc kv.Incarnation) bool {
	_, ok := l[peer][inc]
	return ok
}

// Planned returns the mark of MarkRecovered, which holds for every peer.
func (l Lost) Planned() Recovered { return l[anyPeer][0] }

// Without returns the shards that went on without a peer. By these, a directory of it that this
// node has never met can tell whether it is a lost one or has taken the place of that.
func (l Lost) Without(peer kv.NodeID) (all Recovered) {
	all = l.Planned()
	for _, shards := range l[peer] {
		all = all.join(shards)
	}
	return all
}

// MarkLost writes into b that the directories of some peers must never run again: the shards go on
// without them, and they would be a majority of the former replicas.
func MarkLost(b engine.Batch, r engine.Reader, peers []kv.NodeID, shards Recovered) error {
	known, err := LoadPeers(r)
	if err != nil {
		return err
	}
	lost, err := LoadLost(r)
	if err != nil {
		return err
	}
	for _, peer := range peers {
		value := shards.join(lost[peer][known[peer]])
		if err := b.Set(keyspace.LostKey(peer, known[peer]), []byte(value)); err != nil {
			return err
		}
	}
	return nil
}

// AllShards stands for every shard in a Recovered, after a recovery by a plan.
const AllShards = ^kv.ShardID(0)

// anyPeer has the mark of MarkRecovered.
const anyPeer kv.NodeID = 0

// MarkRecovered writes into b that no peer may run with a replica from before a member epoch,
// except of the tenants above lastTenant.
func MarkRecovered(b engine.Batch, epoch uint64, lastTenant kv.ShardID) error {
	mark := Recovered("").With(AllShards, epoch)
	if lastTenant != 0 {
		mark = mark.With(tenantsUpTo, uint64(lastTenant))
	}
	return b.Set(keyspace.LostKey(anyPeer, 0), []byte(mark))
}

// tenantsUpTo stands in a Recovered with the ID of a tenant in place of an epoch.
const tenantsUpTo = AllShards - 1

// LastTenant returns that of MarkRecovered.
func (r Recovered) LastTenant() kv.ShardID {
	for shard, id := range r.All() {
		if shard == tenantsUpTo {
			return kv.ShardID(id)
		}
	}
	return 0
}

// NamesPeers reports whether there is a mark of MarkLost.
func (l Lost) NamesPeers() bool { return len(l) > 1 || len(l) == 1 && l[anyPeer] == nil }

// LoadLost reads the marks. They don't change while the node runs.
func LoadLost(r engine.Reader) (Lost, error) {
	prefix := keyspace.NodeKey(keyspace.KindLost)
	it, err := r.NewIter(prefix, keyspace.NodeKey(keyspace.KindLost+1))
	if err != nil {
		return nil, fmt.Errorf("lost peers: %w", err)
	}
	lost := Lost{}
	for ok := it.First(); ok; ok = it.Next() {
		ids, value := it.Key()[len(prefix):], it.Value()
		if len(ids) != 16 || len(value)%recoveredBytes != 0 {
			err := fmt.Errorf("%w: lost peer %x", kv.ErrCorrupt, ids)
			return nil, errors.Join(err, it.Close())
		}
		peer := kv.NodeID(binary.BigEndian.Uint64(ids))
		if lost[peer] == nil {
			lost[peer] = map[kv.Incarnation]Recovered{}
		}
		lost[peer][kv.Incarnation(binary.BigEndian.Uint64(ids[8:]))] = Recovered(value)
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return nil, fmt.Errorf("lost peers: %w", err)
	}
	return lost, nil
}
