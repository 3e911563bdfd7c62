package node

import (
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
)

// unknownNode is a node of this cluster that has dialled, and that the map did not have then.
type unknownNode struct {
	since   time.Time
	address string
}

// leaderlessRounds is how many times findPause a node is without a leader before it takes the map
// of an unknown node. That is longer than an election: the leader of a cluster that was founded a
// second time must stop instead (checkPeer).
const leaderlessRounds = 3

// findNewMembers gets the map from nodes that have joined while this one was away, if the system
// shard has no leader without them. The transport refuses them until the map lists them.
func (k *mapKeeper) findNewMembers() {
	for rounds := 0; ; {
		select {
		case <-time.After(findPause):
		case <-k.stopping.Done():
			return
		}
		// After a recovery, an unknown node may have a map that was given up.
		recovered := len(k.membership.member.Lost()) > 0
		if recovered || k.Standing().Leader != 0 || k.threads.get() == nil {
			rounds = 0
			continue
		}
		if rounds++; rounds < leaderlessRounds {
			continue
		}
		for _, address := range slices.Concat(k.unknownAddresses(), k.cfg.Cluster.Join) {
			if err := k.takeMapAt(address); err != nil {
				k.log.Debug("no map of another node", "address", address, "cause", err)
			}
		}
	}
}

// unknownAddresses returns the addresses of the nodes that the map still does not have.
func (k *mapKeeper) unknownAddresses() (list []string) {
	m := k.shards.Map()
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, node := range k.unknown {
		if m.Node(id) == nil {
			list = append(list, node.address)
		}
	}
	return list
}

// takeMapAt takes the map of the node at an address, if that is newer.
func (k *mapKeeper) takeMapAt(address string) error {
	ctx, cancel := context.WithTimeout(k.stopping, 2*findPause)
	defer cancel()
	data, err := transport.AskForMap(ctx, transport.Options{
		Cluster: k.dir.desc.Cluster, Self: k.self, TLS: k.cfg.Cluster.TLS, Logger: k.log,
	}, address)
	if err != nil {
		return err
	}
	m, err := placement.DecodeMap(data)
	if err == nil && m.Node(k.self.ID) != nil && k.shards.Offer(&m) {
		k.log.Info("has missed changes of the cluster, and learns them from another node",
			"address", address)
	}
	return err
}
