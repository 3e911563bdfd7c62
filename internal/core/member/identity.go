package member

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Format is the version of the data directory's layout. A directory with a newer
// version is refused before anything is changed.
const Format = 1

// Identity is a data directory's record of its node.
type Identity struct {
	Format      int            `json:"format"`
	Cluster     kv.ClusterID   `json:"cluster,string"`
	Node        kv.NodeID      `json:"node,string"`
	Name        string         `json:"name"`
	Incarnation kv.Incarnation `json:"incarnation,string"`
	Role        wire.Role      `json:"role"`
	// Level is the feature level of the release that made the directory; 0 for 0.1.0.
	Level wire.Level `json:"kinds,omitempty"`
	// FoundersLevel is what a peer has told a replacement: the Level of the founders.
	FoundersLevel wire.Level `json:"founding,omitempty"`
	// Founding does not exist until the node has entered a cluster, nor before 0.3.0.
	Founding Founding `json:"founded,omitzero"`
	// FoundsAlone is true if a restore was told to ignore that the settings join a cluster.
	FoundsAlone bool `json:"founds_alone,omitempty"`
	// Returns is true if the directory was set aside and is in use again, and not
	// all peers know this yet.
	Returns bool `json:"returns,omitempty"`
	// Others are incarnations that the node had meanwhile. A founder greets a peer that
	// knows one of them with that one.
	Others []kv.Incarnation `json:"others,omitempty"`
}

// ReplicaIncarnation returns the incarnation in the node's entries of shard
// descriptors.
func (id Identity) ReplicaIncarnation() kv.Incarnation {
	return replicaIncarnation(id.Role, id.Incarnation)
}

// FoundingLevel returns the feature level with which the cluster began, 0 if unknown.
func (id Identity) FoundingLevel() wire.Level {
	if id.Role == wire.RoleFounder {
		return id.Level
	}
	return id.FoundersLevel
}

func replicaIncarnation(role wire.Role, inc kv.Incarnation) kv.Incarnation {
	if role == wire.RoleReplacement {
		return inc
	}
	return 0
}

// LoadIdentity reads the identity. ok is false in a new directory.
func LoadIdentity(r engine.Reader) (id Identity, ok bool, err error) {
	data, err := r.Get(keyspace.NodeKey(keyspace.KindIdentity))
	if errors.Is(err, engine.ErrNotFound) {
		return id, false, nil
	}
	if err != nil {
		return id, false, fmt.Errorf("node identity: %w", err)
	}
	if err := json.Unmarshal(data, &id); err != nil {
		return id, false, fmt.Errorf("%w: node identity: %v", kv.ErrCorrupt, err)
	}
	if id.Format > Format {
		return id, false, kv.Invalid("data directory: format %d is newer than %d, "+
			"the newest that this version understands", id.Format, Format)
	}
	return id, true, nil
}

// Matches returns an error if the directory belongs to another cluster or node. The
// node's name may have changed.
func (id Identity) Matches(cluster kv.ClusterID, node kv.NodeID, name string) error {
	switch {
	case id.Cluster != cluster:
		return kv.Invalid("data directory: it belongs to cluster %v, not to %v; "+
			"another directory, or the same cluster options as before, are needed",
			id.Cluster, cluster)
	case id.Node != node:
		return kv.Invalid("data directory: it belongs to node %q (%v), not to %q (%v)",
			id.Name, id.Node, name, node)
	}
	return nil
}

// Rename durably records the node's name in its identity.
func (m *Member) Rename(name string) error {
	if m.id.Name == name {
		return nil
	}
	m.id.Name = name
	return WriteIdentity(m.cfg.Engine, m.id)
}

// put writes the identity into a batch.
func (id Identity) put(b engine.Batch) error {
	data, err := json.Marshal(id)
	if err != nil {
		return fmt.Errorf("node identity: %w", err)
	}
	return b.Set(keyspace.NodeKey(keyspace.KindIdentity), data)
}

// commitDurably commits b and makes it survive a crash.
func commitDurably(e engine.Engine, b engine.Batch) error {
	if err := b.Commit(); err != nil {
		return err
	}
	return e.Flush()
}

// LoadPeers reads the last incarnation of each peer that the directory has met.
func LoadPeers(r engine.Reader) (map[kv.NodeID]kv.Incarnation, error) {
	first := keyspace.PeerKey(nil, 0)
	end := keyspace.PeerKey(nil, ^kv.NodeID(0))
	it, err := r.NewIter(first, end)
	if err != nil {
		return nil, fmt.Errorf("peers on record: %w", err)
	}
	known := map[kv.NodeID]kv.Incarnation{}
	for ok := it.First(); ok; ok = it.Next() {
		key, value := it.Key(), it.Value()
		if len(key) != len(first) || len(value) != 8 {
			err := fmt.Errorf("%w: peer on record %x", kv.ErrCorrupt, key)
			return nil, errors.Join(it.Close(), err)
		}
		node := kv.NodeID(binary.BigEndian.Uint64(key[len(key)-8:]))
		known[node] = kv.Incarnation(binary.BigEndian.Uint64(value))
	}
	return known, errors.Join(it.Error(), it.Close())
}

// MoveToCluster writes into b that the directory belongs to another cluster, of which
// its node is the founder. It deletes the records of all peers.
func MoveToCluster(b engine.Batch, id Identity, cluster kv.ClusterID) error {
	start, end := []byte{byte(keyspace.SpaceNode)}, []byte{byte(keyspace.SpaceNode) + 1}
	if err := b.DeleteRange(start, end); err != nil {
		return err
	}
	id.Cluster, id.Returns, id.Others = cluster, false, nil
	id.Founding.Restored = true
	return id.put(b)
}
