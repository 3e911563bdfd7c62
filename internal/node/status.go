package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// Status implements kv.Store.
func (n *Node) Status(ctx context.Context) (kv.Status, error) {
	m := n.shards.Map()
	st := kv.Status{
		Cluster: n.dir.Desc.Cluster, Node: n.self.ID, Name: n.cfg.Name,
		Version: n.cfg.Version, Storage: n.space.storage(),
		Alarms:  slices.Clone(n.withDiskAlarms(n.alarms())),
		Backups: n.backups.Status(), PlacementSettings: n.placementSettings(),
		MapVersion: m.Version(), Founding: n.Founding(),
		Stopping: n.wantsToStop.Load(), Certificates: n.certificates(),
		Tenants: m.TenantsStatus(n.isRunning), Calls: n.calls.last.Load(),
	}
	st.Revision, st.PartlyFull = n.answered.Get(), n.isPartlyFull(m, st.Alarms)
	st.Storage.NoRoomFor = n.snapshots.room.lacking()
	st.Storage.SetAside = n.comparer.setAsideStatus()
	joining, voting := map[kv.NodeID]bool{}, map[kv.NodeID]bool{}
	for _, t := range n.threads.get() {
		ok := t.inspect(ctx, func(_ wire.Instant, w *worker.Worker) {
			st.Shards = append(st.Shards, w.Replicas().Status()...)
			st.Revision = max(st.Revision, w.Revisions().Allocated())
			w.Replicas().Joining(joining, voting)
		})
		if !ok && !t.isStuck() {
			return st, cmp.Or(ctx.Err(), kv.ErrStopped)
		}
	}
	slices.SortFunc(st.Shards, func(a, b kv.ShardStatus) int { return int(a.ID) - int(b.ID) })
	n.mapKeeper.sizes.tell(st.Shards)
	n.shards.Map().Annotate(st.Shards)
	for _, s := range n.shards.Map().Shards {
		if len(s.Range.Start) > 0 {
			st.Borders = append(st.Borders, s.Range.Start)
		}
	}
	for _, s := range st.Shards {
		if !s.ID.IsTenant() {
			st.Revision = max(st.Revision, s.Revision)
		}
	}
	if n.threads.get() != nil && !n.Findings().Has(st.Node, health.WorkerStuck) &&
		n.knowledge(st.Shards).LacksReplicas() {
		joining[st.Node] = true
	}
	st.Nodes = n.nodeStatus(joining, voting)
	readiness := n.readiness(st.Shards)
	st.Waiting, st.Joining, st.Ready = readiness.Waiting, readiness.Joining, readiness.Waiting == ""
	addFindings(&st, n.Findings())
	if !st.Ready && isUnreachable(n.transport.Peers()) {
		st.Waiting += fmt.Sprintf("; it reaches other nodes, but none has reached it at %s: %s",
			n.cfg.AdvertisePeer, n.cfg.adviseOnUnreachable())
	}
	for _, complete := range n.completers.get() {
		complete(&st)
	}
	return st, ctx.Err()
}

// addFindings adds the findings to a status, and what they say of its node's disk.
func addFindings(st *kv.Status, found health.Findings) {
	st.Findings = slices.Clone(found)
	st.Storage.Slow = found.Has(st.Node, health.DiskSlow) || found.Has(st.Node, health.DiskHung)
}

func (n *Node) certificates() (list []kv.Certificate) {
	now := time.Now()
	for _, e := range n.cfg.Certificates.Expiries() {
		list = append(list, kv.Certificate{
			Port: e.Port, Kind: e.Kind, Name: e.Cert.Subject.CommonName, Expires: e.Cert.NotAfter,
			Due: e.IsDue(now), Expired: now.After(e.Cert.NotAfter),
		})
	}
	return list
}

func (n *Node) placementSettings() kv.PlacementSettings {
	s := kv.PlacementSettings{
		Zone: n.cfg.Zone, AvoidsLeading: n.cfg.AvoidLeading,
		Replicas: n.cfg.Cluster.Replicas, Everywhere: n.cfg.Cluster.Everywhere,
	}
	if s.Everywhere {
		m := n.namedMap()
		s.Replicas = max(s.Replicas, m.Voters())
	}
	return s
}

// healthInterval is how long a member must be connected before etcd counts it as healthy.
const healthInterval = 5 * time.Second

// adviseOnUnreachable says what to do if no peer reaches this node.
func (c *Config) adviseOnUnreachable() string {
	if c.Cluster.TLS != nil && c.Cluster.TLS.Lacks(netaddr.Split(c.AdvertisePeer)[0].Addr) {
		return "its certificate is not valid for that address. Give it one that is, or correct " +
			"its advertise-peer"
	}
	return "check its advertise-peer, which is its address in initial-cluster unless it is set, " +
		"and the firewall"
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

func (n *Node) nodeStatus(joining, voting map[kv.NodeID]bool) []kv.NodeStatus {
	links := map[kv.NodeID]transport.PeerStatus{}
	for _, p := range n.transport.Peers() {
		links[p.Node.ID] = p
	}
	met := n.membership.state()
	var list []kv.NodeStatus
	m, founders := n.shards.Map(), len(n.dir.Desc.Founders())
	for _, node := range n.listedNodes(m) {
		st := kv.NodeStatus{
			ID: node.ID, Name: node.Name, Peer: node.Peer, Joining: joining[node.ID],
			HasOthers: joining[node.ID] && voting[node.ID],
		}
		if known := m.Node(node.ID); known != nil {
			st.Leaving = known.State == placement.NodeLeaving
			st.Learner = known.State == placement.NodeLearner
			st.Drained = known.State == placement.NodeDrained
		}
		name := met.peers[node.ID].Node.Name
		if node.ID == n.self.ID {
			st.Client, st.MoreClients, st.Connected = n.cfg.AdvertiseClient, n.cfg.MoreClients, true
			name = n.cfg.Name
			if !n.mapKeeper.runsAt(node.Peer) {
				st.RunsAt = n.cfg.AdvertisePeer
			}
		} else {
			link, told := links[node.ID], met.peers[node.ID].Node
			st.Client, st.MoreClients, _ = strings.Cut(met.clients[node.ID], ",")
			st.Connected = link.Connected
			for _, founder := range met.Empty {
				if founder.ID == node.ID {
					st.Client, st.Connected = founder.Client, true
				}
			}
			if !st.Connected {
				st.Downtime = n.byMajority(link.Downtime)
			}
			// A founder that has moved may still tell its address among the founders.
			if link.Connected && link.Node.Peer != node.Peer && told.Peer != node.Peer {
				st.RunsAt = told.Peer
			}
			st.JustConnected = link.Connected && time.Since(link.ConnectedAt) < healthInterval
			st.Unmet = int(node.ID) > founders && node.ID > n.self.ID && met.Met[node.ID] == 0
			if st.Via, st.Problem = link.Via, link.Problem; link.Via != 0 {
				st.DetourSeconds = int64(time.Since(link.ConnectedAt) / time.Second)
			}
			st.DeclaredLost = n.membership.lost.Has(node.ID, met.Met[node.ID])
			// A node that was down itself may remember a directory from before the lost one.
			if !link.Connected && (st.DeclaredLost || told.ID != 0) {
				st.Directory = met.Met[node.ID]
			}
			n.mapKeeper.rebalancer.addLoss(&st)
		}
		if st.Name == st.Peer { // see lacksNames
			st.Name = cmp.Or(name, st.Name)
		}
		list = append(list, st)
	}
	return list
}

// completers has the functions of OnStatus.
type completers struct{ atomic.Value }

func (c *completers) get() []func(*kv.Status) {
	all, _ := c.Load().([]func(*kv.Status))
	return all
}

// OnStatus adds a function that completes each status of the node, and does not block. Only one
// goroutine may call OnStatus.
func (n *Node) OnStatus(complete func(*kv.Status)) {
	n.completers.Store(append(n.completers.get(), complete))
}
