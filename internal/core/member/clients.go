package member

import (
	"errors"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Clients returns the last addresses for clients that each peer has told, also before the start,
// separated by commas. Tools that check all members find those that are down by them.
func (m *Member) Clients() map[kv.NodeID]string { return m.clients }

// recordClient stores a peer's address for clients durably, if it has changed.
func (m *Member) recordClient(peer wire.Node) error {
	all := strings.TrimSuffix(peer.Client+","+peer.MoreClients, ",")
	if m.clients[peer.ID] == all {
		return nil
	}
	if err := m.store(peer.ID, keyspace.ClientKey(peer.ID), []byte(all)); err != nil {
		return err
	}
	m.clients[peer.ID] = all
	return nil
}

// loadClients reads the addresses for clients of the peers on record.
func loadClients(
	r engine.Reader, peers map[kv.NodeID]kv.Incarnation,
) (map[kv.NodeID]string, error) {
	clients := map[kv.NodeID]string{}
	for peer := range peers {
		address, err := r.Get(keyspace.ClientKey(peer))
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return nil, fmt.Errorf("peer %v: %w", peer, err)
		}
		clients[peer] = string(address)
	}
	return clients, nil
}
