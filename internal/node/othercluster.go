package node

import (
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// otherClusterWait is how long a start waits for the nodes of --join to tell their
// cluster. They may be down, or not exist yet.
const otherClusterWait = 200 * time.Millisecond

// refuseOtherCluster is for a node that has always been alone in its cluster. It returns an
// error if the node is told to join another: it would serve its own data to that one's
// clients. An answer that comes after otherClusterWait stops the running node.
func (r *resources) refuseOtherCluster() error {
	own, answered := r.dir.desc.Cluster, make(chan struct{})
	r.running.Go(func() {
		var asking sync.WaitGroup
		for _, address := range r.cfg.Cluster.Join {
			asking.Go(func() { r.compareCluster(own, address) })
		}
		asking.Wait()
		close(answered)
	})
	select {
	case <-answered:
	case <-time.After(otherClusterWait):
	}
	return r.untaken()
}

// compareCluster stops the node if another cluster than own answers at an address.
func (r *resources) compareCluster(own kv.ClusterID, address string) {
	other, err := askForCluster(r.stopping, r.cfg, address)
	if err == nil && other.Cluster != own {
		r.fail(kv.Invalid("join: %s holds a cluster of its own, %v, but %s belongs to cluster "+
			"%v. To join that one, give a new data directory. To go on alone, leave out --join",
			r.dir.path, own, address, other.Cluster))
	}
}
