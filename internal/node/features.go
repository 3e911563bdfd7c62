package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Level returns the lowest feature level of the cluster's members. It sends no message.
func (s *store) Level() wire.Level {
	state := s.membership.state()
	levels := placement.Levels{
		Self: s.self.ID, Told: map[kv.NodeID]wire.Level{s.self.ID: feature.Current},
		Founders: s.cfg.Cluster.layout().Nodes, Founding: state.identity.FoundingLevel(),
	}
	for id, peer := range state.peers {
		levels.Told[id] = peer.Level
	}
	return levels.Lowest(s.shards.Map())
}

// peerFormats are the data formats that the node tells its peers. They include the oldest, so that
// a peer of any release gets as far as checkRelease, whose refusal has the remedy.
var peerFormats = wire.Formats{Min: member.Format, Max: feature.FormatMax}

// tooOld ends the refusal of a peer from before the previous release. The words "but found" matter:
// such a peer takes them for a wrong address, and so keeps running with the rest of its cluster.
const tooOld = " but found an earlier release. Upgrade all nodes to " + feature.PreviousRelease +
	" first, one at a time; or stop all nodes, and start all with " + feature.CurrentRelease

// checkRelease refuses a peer from before the previous release. A hello tells no release, but each
// of those knows fewer formats.
func (c *Config) checkRelease(hello *wire.Hello) error {
	if hello.Formats.Max >= feature.FormatMin {
		return nil
	}
	return kv.Because(lifecycle.ErrOldRelease, "%s expected Miruvor %s or later on %s%s",
		c.Name, feature.PreviousRelease, hello.Node.Name, tooOld)
}

// checkFormat refuses a peer that could not apply the cluster's log.
func (r *resources) checkFormat(hello *wire.Hello) error {
	if int(hello.Formats.Max) < max(r.shards.Map().System.Format, r.dir.Format()) {
		return kv.Invalid("the cluster has used features that the version of Miruvor on %s does "+
			"not support: upgrade it to %s or later", hello.Node.Name, feature.CurrentRelease)
	}
	return nil
}

// checkPeerRelease is checkRelease for the handshake of a member. It remembers the result.
func (r *resources) checkPeerRelease(hello *wire.Hello) error {
	err := r.cfg.checkRelease(hello)
	if err != nil {
		r.oldPeers.Store(hello.Node.ID, err)
	} else {
		r.oldPeers.Delete(hello.Node.ID)
	}
	return err
}

// findOldPeer returns the refusal of a member whose last handshake was of too old a release. It
// returns nil if there is none.
func (r *resources) findOldPeer() error {
	for _, node := range r.nodes() {
		if refusal, found := r.oldPeers.Load(node.ID); found {
			return refusal.(error)
		}
	}
	return nil
}

// silentPeerWait is how long an old directory waits for a member to show its release. A member
// that runs dials about once a second.
const silentPeerWait = 5 * time.Second

// convertDirectory raises the format of an old directory, before its replicas run. From then on
// they may store what only this release and the previous one read.
//
// If a member shows an earlier release, it waits until that member returns with a later one. So a
// node that was upgraded by mistake, alone, can go back to the release of its cluster.
func (n *Node) convertDirectory() error {
	if n.dir.Format() >= feature.FormatMin {
		return nil
	}
	began, isLogged := time.Now(), false
	isSilent := func(node wire.Node) bool { return !n.isRunning(node.ID) }
	mayConvert := func() bool {
		refusal := n.findOldPeer()
		if refusal != nil && !isLogged {
			isLogged = true
			n.log.Error("the node does not serve, and can still go back to its release",
				"err", refusal)
		}
		return refusal == nil &&
			(!slices.ContainsFunc(n.nodes(), isSilent) || time.Since(began) > silentPeerWait)
	}
	if !poll(n.stopping, pollPause, mayConvert) {
		return kv.ErrStopped
	}
	if err := n.dir.RaiseFormat(feature.FormatMin); err != nil {
		return fmt.Errorf("convert the data directory: %w", err)
	}
	return nil
}
