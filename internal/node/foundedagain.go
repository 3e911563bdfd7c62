package node

import (
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// A node that founded its cluster alone, and has lost its directory, can't tell that from its first
// start. Only the nodes that have joined since show it, by connecting. Until then it would serve
// an empty cluster under the same ID, and what clients write there is lost.

// fileFoundedAgain keeps such a node from starting. Otherwise it would serve for a moment each
// time that a supervisor starts it.
const fileFoundedAgain = "FOUNDED-AGAIN"

// foundsAlone reports whether this start begins a cluster of one node.
func (k *mapKeeper) foundsAlone() bool {
	return !k.membership.restarted && k.dir.desc.Node == 0 && len(k.cfg.Cluster.Members) == 1
}

// awaitFormerMembers gives the nodes of an earlier cluster time to connect, if there may be any.
// They try each second. It reports whether this node may begin to serve.
func (k *mapKeeper) awaitFormerMembers() bool {
	if k.foundsAlone() && k.cfg.Cluster.Reachable {
		select {
		case <-time.After(foundingPause):
		case <-k.stopping.Done():
			return false
		}
	}
	return !k.foundedAgain.Load()
}

// stopAsFoundedAgain stops the node, to which a member of its earlier cluster has connected.
func (k *mapKeeper) stopAsFoundedAgain(peer wire.Node) {
	k.foundedAgain.Store(true)
	k.fail(errors.Join(kv.Invalid("the node %s belongs to this cluster, and is not known here: "+
		"this node lost its data directory, and began the cluster anew. Remove the new directory, "+
		"and start the node with --join %s", peer.Name, peer.Peer), k.dir.mark(fileFoundedAgain)))
}

// refuseFoundedAgain refuses a directory that has fileFoundedAgain.
func refuseFoundedAgain(files vfs.FS, dir string) error {
	mark := files.PathJoin(dir, fileFoundedAgain)
	if _, err := files.Stat(mark); err != nil {
		return nil
	}
	return kv.Invalid("data: %s began a cluster anew whose other nodes still ran. To return to "+
		"them, start the node with an empty directory and --join. To go on with this one, stop "+
		"them for good, and delete %s", dir, mark)
}
