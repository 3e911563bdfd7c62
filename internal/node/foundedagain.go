package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// A node that founded its cluster alone, and has lost its directory, can't tell that from its first
// start. Only the nodes that have joined since show it, by connecting. Until then it would serve
// an empty cluster under the same ID, and what clients write there is lost.

// foundedAgainNote is in the fileDiverged of such a node, and foundedAgainProblem explains it.
const (
	foundedAgainNote    = "founded again\n"
	foundedAgainProblem = "the node has stopped because it began a cluster anew whose other " +
		"nodes still ran. It has none of their data, so miruvor recover belongs on one of them. " +
		"To return to them, start it with --join and an empty data directory. With this one it " +
		"can run only if they are stopped for good"
)

// awaitFormerMembers gives the nodes of an earlier cluster time to connect, if there may be any.
// Most try each second. It reports whether this node may begin to serve.
func (k *mapKeeper) awaitFormerMembers() bool {
	if k.foundsAlone && k.cfg.Cluster.Reachable {
		k.log.Info("waits for the nodes of an earlier cluster before it begins a new one",
			"time", foundingPause)
		select {
		case <-time.After(foundingPause):
		case <-k.stopping.Done():
			return false
		}
	}
	return !k.foundedAgain.Load()
}

// stopAsFoundedAgain stops the node, to which a member of its earlier cluster has connected. It
// stays down, or it would serve for a moment each time that a supervisor starts it.
func (k *mapKeeper) stopAsFoundedAgain(peer wire.Node) {
	if k.foundedAgain.Swap(true) {
		return
	}
	err := kv.Invalid("the node %s belongs to this cluster, and is not known here: this node lost "+
		"its data, and began the cluster anew. To return to the others, start it with --join %s",
		peer.Name, peer.Peer)
	if k.cfg.Durability != DurabilityMemory {
		err = errors.Join(fmt.Errorf("%w and an empty data directory. If the new cluster is "+
			"intended, stop the nodes of the old one for good, and delete %s",
			err, k.dir.join(fileDiverged)), k.dir.markDiverged(foundedAgainNote))
	}
	k.fail(err)
}
