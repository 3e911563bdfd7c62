package member

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// MarkLost writes into b that the last known directories of some peers must never run again: a
// shard goes on without them, and they would be a majority of its former replicas.
func MarkLost(b engine.Batch, r engine.Reader, peers []kv.NodeID) error {
	known, err := loadPeers(r)
	if err != nil {
		return err
	}
	for _, peer := range peers {
		if inc, ok := known[peer]; ok {
			if err := b.Set(keyspace.LostKey(peer, inc), nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// IsLost reports whether MarkLost has marked a peer's directory.
func IsLost(r engine.Reader, peer kv.NodeID, inc kv.Incarnation) (bool, error) {
	switch _, err := r.Get(keyspace.LostKey(peer, inc)); {
	case errors.Is(err, engine.ErrNotFound):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("peer %v: %w", peer, err)
	}
	return true, nil
}
