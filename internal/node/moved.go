package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/wire"
)

// findPause is the time before each question of findMember. Most starts need none.
const findPause = time.Second

// findMember has the transport also try the member at an address of --join, until the node has
// reached its cluster. The others may have moved while it was down. One is enough: it relays.
func (k *mapKeeper) findMember(address string) {
	for warned := false; ; {
		select {
		case <-time.After(findPause):
		case <-k.stopping.Done():
			return
		}
		if k.confirmed.Load() {
			return
		}
		if err := k.suggestMember(address); err != nil && !warned {
			k.log.Warn("an address of --join does not help to find the other nodes",
				"address", address, "cause", err)
			warned = true
		}
	}
}

// suggestMember asks who runs at an address. It returns an error if that node is of no use, and
// none if nobody tells: the node may be down, or of an earlier version.
func (r *resources) suggestMember(address string) error {
	hello, err := askForCluster(r.stopping, r.cfg, address)
	switch {
	case err != nil:
	case hello.Cluster != r.dir.desc.Cluster:
		return fmt.Errorf("%s belongs to another cluster, %v", hello.Node.Name, hello.Cluster)
	case !slices.ContainsFunc(r.nodes(), func(n wire.Node) bool { return n.ID == hello.Node.ID }):
		// findNewMembers asks it for the map.
	default:
		// Not address, which may be that of a load balancer.
		r.transport.Suggest(hello.Node.ID, hello.Node.Peer)
	}
	return nil
}
