package node

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
	"github.com/miruvor/miruvor/internal/wire"
)

// unknownNode is a node of this cluster that has dialled, and that the map did not have then.
type unknownNode struct {
	since   time.Time
	address string
}

// toldMap is a node's answer to transport.AskForMap.
type toldMap struct {
	Map json.RawMessage `json:"map"`
	// Directories has the incarnations of the node and of all peers that it has ever met.
	Directories map[kv.NodeID]kv.Incarnation `json:"directories"`
}

// findNewMembers gets the map from nodes that have joined while this one was away, if the system
// shard has no leader without them. The transport refuses them until the map lists them.
func (k *mapKeeper) findNewMembers() {
	if len(k.membership.lost) > 0 {
		return // after a recovery, an unknown node may have a map that was given up
	}
	for {
		select {
		case <-time.After(findPause):
		case <-k.stopping.Done():
			return
		}
		if k.Standing().Leader != 0 || k.threads.get() == nil {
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
	m, directories, err := mapAt(ctx, &k.cfg, k.dir.desc.Cluster, address)
	if err != nil {
		return err
	}
	if !k.hasMetAny(directories) {
		return errNotRelated
	}
	if m.Node(k.self.ID) != nil && k.shards.Offer(&m) {
		k.log.Info("has missed changes of the cluster, and learns them from another node",
			"address", address)
	}
	return nil
}

// mapAt returns the toldMap of the node at an address, if that is of a cluster.
func mapAt(
	ctx context.Context, c *Config, cluster kv.ClusterID, address string,
) (m placement.Map, directories map[kv.NodeID]kv.Incarnation, err error) {
	data, err := transport.AskForMap(ctx, transport.Options{
		Cluster: cluster, Self: wire.Node{Name: c.Name}, TLS: c.Cluster.TLS, Logger: c.Logger,
	}, address)
	if err != nil {
		return m, nil, err
	}
	var told toldMap
	if err := json.Unmarshal(data, &told); err != nil {
		return m, nil, err
	}
	m, err = placement.DecodeMap(told.Map)
	return m, told.Directories, err
}

// errNotRelated is the error for a node that may be left from an earlier cluster. One that is
// founded again with the same settings, or from the same backup, has the same ID.
var errNotRelated = errors.New("it has met none of the data directories that this node has")

func (k *mapKeeper) hasMetAny(directories map[kv.NodeID]kv.Incarnation) bool {
	for id, incarnation := range k.directories() {
		if incarnation != 0 && directories[id] == incarnation {
			return true
		}
	}
	return false
}

// directories returns toldMap.Directories.
func (k *mapKeeper) directories() map[kv.NodeID]kv.Incarnation {
	all := map[kv.NodeID]kv.Incarnation{k.self.ID: k.self.Incarnation}
	maps.Copy(all, k.membership.state().recorded)
	return all
}

// tellMap returns an encoded toldMap.
func (k *mapKeeper) tellMap() ([]byte, error) {
	return json.Marshal(toldMap{Map: k.shards.Map().Encode(), Directories: k.directories()})
}
