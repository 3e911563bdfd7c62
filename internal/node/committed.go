package node

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// entriesReadMax bounds the bytes of log entries that withCommittedMembers reads at once.
const entriesReadMax = 1 << 20

// withCommittedMembers returns a stored descriptor with the members of the last committed change in
// the shard's log. The engine of a node that was killed lacks all changes since its last flush.
// Splits and merges are flushed at once.
func withCommittedMembers(
	e engine.Reader, g *raftlog.Group, d placement.Descriptor,
) (placement.Descriptor, error) {
	value, err := e.Get(keyspace.MetaKey(nil, d.Shard, keyspace.KindApplied))
	if err != nil {
		return d, err
	}
	applied, err := keyspace.ParseApplied(value)
	if err != nil {
		return d, err
	}
	last, _ := g.LastIndex()
	last = min(last, g.HardState().GetCommit())
	for next := applied.Index + 1; next <= last; {
		entries, err := g.Entries(next, last+1, entriesReadMax)
		if err != nil {
			return d, fmt.Errorf("log of shard %v, at index %d: %w", d.Shard, next, err)
		}
		for _, entry := range entries {
			next++
			if entry.GetType() != raftpb.EntryConfChange {
				continue
			}
			changed, err := descriptorIn(entry)
			if err != nil {
				return d, fmt.Errorf("log of shard %v, at index %d: %w", d.Shard, next-1, err)
			}
			if changed.MemberEpoch > d.MemberEpoch { // not so after a recovery
				d.MemberEpoch, d.Replicas = changed.MemberEpoch, changed.Replicas
				d.Nodes = changed.Nodes
			}
		}
	}
	return d, nil
}

// descriptorIn returns the descriptor that a change of members proposes.
func descriptorIn(entry *raftpb.Entry) (placement.Descriptor, error) {
	var change raftpb.ConfChange
	if err := proto.Unmarshal(entry.GetData(), &change); err != nil {
		return placement.Descriptor{}, errors.Join(kv.ErrCorrupt, err)
	}
	return placement.DecodeDescriptor(change.GetContext())
}
