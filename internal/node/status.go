package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
	"github.com/miruvor/miruvor/internal/wire"
	"github.com/miruvor/miruvor/internal/worker"
)

// Status implements kv.Store.
func (n *Node) Status(ctx context.Context) (kv.Status, error) {
	st := kv.Status{
		Cluster: n.dir.desc.Cluster, Node: n.self.ID, Name: n.cfg.Name,
		Version: n.cfg.Version, Storage: n.space.storage(), Alarms: slices.Clone(n.alarms()),
		Backups: n.backups.Status(), Zone: n.cfg.Zone, Replicas: n.cfg.Cluster.Replicas,
	}
	st.Storage.Slow = n.slowDisk.isSlow()
	joining, voting := map[kv.NodeID]bool{}, map[kv.NodeID]bool{}
	for _, t := range n.threads.get() {
		ok := t.call(ctx, func(_ wire.Instant, w *worker.Worker) {
			st.Shards = append(st.Shards, w.Replicas().Status()...)
			st.Revision = max(st.Revision, w.Revisions().Allocated())
			w.Replicas().Joining(joining, voting)
		})
		if !ok {
			return st, cmp.Or(ctx.Err(), kv.ErrStopped)
		}
	}
	slices.SortFunc(st.Shards, func(a, b kv.ShardStatus) int { return int(a.ID) - int(b.ID) })
	n.mapKeeper.sizes.tell(st.Shards)
	tellPlans(n.shards.Map(), st.Shards)
	for _, s := range st.Shards {
		st.Revision = max(st.Revision, s.Revision)
	}
	if n.threads.get() != nil && !n.holdsAll(st.Shards) {
		joining[st.Node] = true
	}
	st.Nodes = n.nodeStatus(joining, voting)
	st.Waiting, st.Joining = n.notReady(st.Shards)
	st.Ready = st.Waiting == ""
	if !st.Ready && isUnreachable(n.transport.Peers()) {
		st.Waiting += fmt.Sprintf("; it reaches other nodes, but none has reached it at %s: check "+
			"its advertise-peer, which is its address in initial-cluster unless it is set, and "+
			"the firewall", n.cfg.AdvertisePeer)
	}
	return st, ctx.Err()
}

// dialBackMax is how long a peer may take to connect to a node that has connected to it.
const dialBackMax = 3 * time.Second

// isUnreachable reports whether this node has been connected to a peer for a while, and no peer
// is connected to it.
func isUnreachable(peers []transport.PeerStatus) bool {
	return !slices.ContainsFunc(peers, func(p transport.PeerStatus) bool { return p.Heard }) &&
		slices.ContainsFunc(peers, func(p transport.PeerStatus) bool {
			return p.Connected && time.Since(p.ConnectedAt) > dialBackMax
		})
}

// tellPlans adds to the shards what the map says: whether a merge is called off, and the nodes,
// unless a leader's list of replicas has them all.
func tellPlans(m *placement.Map, shards []kv.ShardStatus) {
	byID := m.ByID()
	for i := range shards {
		s, planned := &shards[i], byID[shards[i].ID]
		if planned == nil {
			continue
		}
		s.MergeCalledOff = planned.Merge != nil && planned.Merge.CalledOff
		if s.Replicas != nil && areAllOn(s.Replicas, planned.Nodes) {
			continue
		}
		voters := s.Nodes
		s.Nodes = slices.Clip(planned.Nodes)
		for _, node := range voters {
			if !slices.Contains(s.Nodes, node) {
				s.Nodes = append(s.Nodes, node) // it is leaving, and an election may need it
			}
		}
	}
}

// areAllOn reports whether each of the nodes has one of the replicas.
func areAllOn(replicas []kv.ReplicaStatus, nodes []kv.NodeID) bool {
	return !slices.ContainsFunc(nodes, func(id kv.NodeID) bool {
		return !slices.ContainsFunc(replicas, func(r kv.ReplicaStatus) bool { return r.Node == id })
	})
}

func (n *Node) nodeStatus(joining, voting map[kv.NodeID]bool) []kv.NodeStatus {
	links := map[kv.NodeID]transport.PeerStatus{}
	for _, p := range n.transport.Peers() {
		links[p.Node.ID] = p
	}
	met := n.membership.state()
	var list []kv.NodeStatus
	m, founders := n.shards.Map(), len(n.dir.desc.founders())
	for _, node := range n.listedNodes(m) {
		st := kv.NodeStatus{
			ID: node.ID, Name: node.Name, Peer: node.Peer, Joining: joining[node.ID],
			HasOthers: joining[node.ID] && voting[node.ID], Added: int(node.ID) > founders,
		}
		if known := m.Node(node.ID); known != nil {
			st.Leaving = known.State == placement.NodeLeaving
			st.Drained = known.State == placement.NodeDrained
		}
		if node.ID == n.self.ID {
			st.Client, st.Connected = n.cfg.AdvertiseClient, true
			if !n.mapKeeper.runsAt(node.Peer) {
				st.RunsAt = n.cfg.AdvertisePeer
			}
		} else {
			link, told := links[node.ID], met.peers[node.ID].Node
			st.Client, st.Connected = told.Client, link.Connected
			// A founder that has moved may still tell its address among the founders.
			if link.Connected && link.Node.Peer != node.Peer && told.Peer != node.Peer {
				st.RunsAt = told.Peer
			}
			st.Unmet = st.Added && node.ID > n.self.ID && met.recorded[node.ID] == 0
			st.Via, st.Problem = link.Via, link.Problem
			st.DeclaredLost = n.membership.member.Lost().Has(node.ID, met.recorded[node.ID])
			n.mapKeeper.rebalancer.addLoss(&st)
		}
		list = append(list, st)
	}
	return list
}

// holdsAll reports whether there is a replica here of each shard that should have one.
func (n *Node) holdsAll(shards []kv.ShardStatus) bool {
	held := n.shardsOf(n.self.ID)
	isNew := func(s *placement.Shard) bool { return n.newShards.has(s.ID) }
	return len(shards) >= len(held) || len(shards) >= len(slices.DeleteFunc(held, isNew))
}

// notReady returns what the node waits for, "" if it serves. joining means that it
// waits for a complete copy of one of its shards. Once it has had all of them, it doesn't wait
// for those that are added: after the removal of a node, all others may get some at once.
func (n *Node) notReady(shards []kv.ShardStatus) (waiting string, joining bool) {
	if n.threads.get() == nil || n.hub.Load() == nil { // which starts last
		return n.membership.waitingFor(), true
	}
	here := make(map[kv.ShardID]*kv.ShardStatus, len(shards))
	for i := range shards {
		here[shards[i].ID] = &shards[i]
	}
	var incomplete, leaderless, alone []kv.ShardID
	hadAll, hasKeys := n.hadCopies.Load(), false
	for _, s := range n.shardsOf(n.self.ID) {
		hasKeys = hasKeys || s.ID != kv.SystemShard
		switch st, ok := here[s.ID]; {
		case hadAll && (!ok || st.Joining):
		case (!ok || st.Leader == 0) && n.newShards.has(s.ID):
		case ok && st.Leader == 0:
			leaderless = append(leaderless, s.ID)
		case !ok || st.Joining:
			incomplete = append(incomplete, s.ID)
		case silentMajority(st.Replicas):
			alone = append(alone, s.ID)
		}
	}
	if hasKeys && len(incomplete)+len(leaderless) == 0 {
		n.hadCopies.Store(true)
	}
	var reasons []string
	tell := func(what string, shards []kv.ShardID) {
		if len(shards) > 0 {
			reasons = append(reasons, what+" "+listShards(shards))
		}
	}
	tell("the other nodes to send it the data of", incomplete)
	tell("leaders of", leaderless)
	tell("a majority of the nodes of", alone)
	if len(reasons) == 0 && n.Standing().Leader == 0 {
		reasons = append(reasons, "an answer of the leader of shard 0, on another node")
	}
	if len(reasons) > 0 && isMergedToOne(n.shards.Map()) && (n.Standing().Leader == 0 ||
		slices.Contains(leaderless, kv.SystemShard) || slices.Contains(alone, kv.SystemShard)) {
		reasons = append(reasons, "no key can be read or written without shard 0, the system "+
			"shard, which still gives the revisions after a merge")
	}
	return strings.Join(reasons, "; "), len(incomplete) > 0
}

// isMergedToOne reports whether a single shard of keys needs the system shard. The list of shards
// does not show that, as it does if there are several.
func isMergedToOne(m *placement.Map) bool {
	return len(m.Shards) == 1 && m.Oracle() == kv.SystemShard
}

// silentMajority reports whether a majority of voters is silent, so that their leader,
// which made the list, can't commit.
func silentMajority(replicas []kv.ReplicaStatus) bool {
	voters, well := 0, 0
	for _, r := range replicas {
		if !r.Learner {
			voters++
		}
		if !r.Learner && !r.Silent {
			well++
		}
	}
	return voters > 0 && well < voters/2+1
}

// shardsNamedMax is the maximum number of shards that a message names.
const shardsNamedMax = 8

func listShards(shards []kv.ShardID) string {
	noun := "shard "
	if len(shards) > 1 {
		noun = "shards "
	}
	var names []string
	for _, s := range shards[:min(len(shards), shardsNamedMax)] {
		names = append(names, fmt.Sprint(uint32(s)))
	}
	text := noun + strings.Join(names, ", ")
	if more := len(shards) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// waitingFor returns what a node without a replica waits for.
func (m *membership) waitingFor() string {
	var names []string
	for _, id := range m.state().waiting {
		for _, node := range m.nodes() {
			if node.ID == id {
				names = append(names, node.Name)
			}
		}
	}
	if len(names) == 0 {
		return "its replicas to open"
	}
	text := strings.Join(names, ", ") +
		" to start (a node with a new data directory must reach them once)"
	if list := refusals(m.transport.Peers()); len(list) > 0 {
		text += "; " + list[0]
	}
	return text
}
