package verdict

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// summarize merges the answers of the nodes. It leaves Serves and Survives to Judge.
func summarize(answers []kv.StatusAnswer) Summary {
	c := Summary{Nodes: mergeNodes(answers)}
	names := map[kv.NodeID]string{}
	for _, node := range c.Nodes {
		names[node.ID] = node.Name
	}
	for _, a := range answers {
		if a.Err == nil {
			c.Cluster = a.Status.Cluster
			c.Follow = MergeFollow(c.Follow, a.Status.Follow)
			c.Standbys = mergeStandbys(c.Standbys, a.Status.Standbys)
			c.Revision = max(c.Revision, a.Status.Revision)
			c.Alarms = append(c.Alarms, a.Status.Alarms...)
			c.Backups = mergeBackups(c.Backups, a.Status.Backups)
			c.Replicas = min(cmp.Or(c.Replicas, a.Status.Replicas),
				cmp.Or(a.Status.Replicas, c.Replicas))
		}
	}
	slices.SortFunc(c.Alarms, kv.Alarm.Compare)
	c.Alarms = slices.Compact(c.Alarms)
	c.Shards, c.Tenants = c.mergeShards(answers, names), newestTenants(answers).Count
	for at := range c.Shards {
		shard := &c.Shards[at]
		for i := range c.Nodes {
			c.Nodes[i].count(shard)
		}
		for i := range shard.Replicas {
			r := &shard.Replicas[i]
			switch n := c.Node(r.Node); {
			case n == nil:
			case n.Condition == StateDown:
				r.Silent = true // its leader may not have noticed yet
			case r.Learner && n.State != StateUnreachable:
				r.Silent = false // it can't answer before it has its snapshot
			}
		}
		shard.NoMajority = shard.lacksMajority(answers)
	}
	return c
}

// mergeBackups merges the backup status of two nodes: the newest backup, and the reason
// why there is no newer one.
func mergeBackups(a, b *kv.BackupStatus) *kv.BackupStatus {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.Time == nil || b.Time != nil && b.Time.After(*a.Time):
		a, b = b, a
	}
	merged := *a
	merged.Problem = cmp.Or(a.Problem, b.Problem)
	merged.Encrypted = a.Encrypted && b.Encrypted
	merged.FutureTime = cmp.Or(a.FutureTime, b.FutureTime)
	return &merged
}

// count adds a shard to the node's numbers.
func (n *Node) count(s *Shard) {
	if n.ID == s.Leader {
		n.Leads++
	}
	for _, r := range s.Standbys {
		if r.Node == n.ID {
			n.Behind += r.Lag
		}
	}
	for _, r := range s.Replicas {
		if r.Node != n.ID {
			continue
		}
		if n.Behind += r.Lag; !r.Learner {
			n.votersBehind += r.Lag
		}
	}
}

func mergeNodes(answers []kv.StatusAnswer) []Node {
	var reports []kv.NodeStatus
	for _, a := range answers {
		reports = append(reports, a.Status.Nodes...)
	}
	nodes, declared := map[kv.NodeID]Node{}, kv.DeclaredLost(reports)
	for _, a := range answers {
		for _, n := range a.Status.Nodes {
			known := nodes[n.ID]
			nodes[n.ID] = Node{
				ID: n.ID, Name: cmp.Or(n.Name, known.Name),
				Peer: cmp.Or(n.Peer, known.Peer), Client: cmp.Or(n.Client, known.Client),
				State: StateUnreachable, Condition: StateDown,
				Reason: cmp.Or(known.Reason, n.Problem),
				Membership: Membership{
					Leaving: known.Leaving || n.Leaving, Drained: known.Drained || n.Drained,
					Learner: known.Learner || n.Learner,
				},
				Loss: kv.Loss{
					LostIn: max(known.LostIn, n.LostIn), Lost: known.Lost || n.Lost,
					DeclaredLost: declared[n.ID],
				},
			}
		}
	}
	for _, a := range answers {
		if a.Err == nil {
			nodes[a.Status.Node] = nodes[a.Status.Node].answered(&a)
		}
	}
	for id, n := range nodes {
		if n.State == StateUnreachable {
			nodes[id] = n.missed(answers)
		}
	}
	return slices.SortedFunc(maps.Values(nodes), func(a, b Node) int {
		return cmp.Compare(a.ID, b.ID)
	})
}

// missed fills in a node that did not answer: why not, and whether it is down, merely
// unreachable, or never started.
func (n Node) missed(answers []kv.StatusAnswer) Node {
	reported := kv.NodeStatus{Name: n.Name, Client: n.Client} // by all nodes together
	met := false
	for _, a := range answers {
		if a.Err != nil && (a.Node == n.ID || a.Node == 0 && n.Client == a.Endpoint) {
			n.Reason = reason(&a)
		}
		for _, other := range a.Status.Nodes {
			if other.ID == n.ID {
				reported.Connected = reported.Connected || other.Connected
				reported.Unmet = reported.Unmet || other.Unmet
				met = met || !other.Unmet && a.Status.Node < n.ID // later nodes can't tell
				met = met || other.DeclaredLost
			}
		}
		met = met || hasVoter(a.Status.Shards, n.ID)
	}
	reported.Unmet = reported.Unmet && !met
	switch {
	case reported.Connected:
		n.Condition = StateUnreachable
	case IsNotStarted(&reported) && !n.Leaving:
		n.Condition = StateNotStarted
	default:
		n.Downtime = downtime(answers, n.ID)
	}
	n.Name = kv.NodeName(n.ID, n.Name)
	return n
}

// hasVoter reports whether a node votes in one of the shards.
func hasVoter(shards []kv.ShardStatus, node kv.NodeID) bool {
	return slices.ContainsFunc(shards, func(s kv.ShardStatus) bool {
		return slices.ContainsFunc(s.Replicas, func(r kv.ReplicaStatus) bool {
			return r.Node == node && !r.Learner
		})
	})
}

// reason returns why a node did not answer, with the address that was asked.
func reason(a *kv.StatusAnswer) string {
	err := a.Err
	if a.Endpoint == "" {
		return err.Error()
	}
	if cause, ok := errors.AsType[systemError](err); ok {
		err = cause // the errors around it repeat the address
	}
	return fmt.Sprintf("%v at %s", err, a.Endpoint)
}

// systemError matches a syscall.Errno, which the core does not import.
type systemError interface {
	error
	Is(error) bool
	Temporary() bool
}

// answered fills in a node from its own status.
func (n Node) answered(a *kv.StatusAnswer) Node {
	n.ID, n.Name = a.Status.Node, a.Status.Name
	n.Client = cmp.Or(n.Client, a.Endpoint)
	n.Version, n.Zone, n.Revision = a.Status.Version, a.Status.Zone, a.Status.Revision
	n.AvoidsLeading, n.Certificates = a.Status.AvoidsLeading, a.Status.Certificates
	n.ReadOnly = a.Status.ReadOnly
	n.State, n.Reason, n.Storage = StateReady, "", &a.Status.Storage
	n.Loss = kv.Loss{}
	if !a.Status.Ready {
		n.State, n.Reason = StateWaiting, a.Status.Waiting
	}
	n.Condition = n.State
	switch {
	case n.Leaving:
		n.Condition = StateLeaving
	case a.Status.Joining:
		n.Condition = StateJoining
	}
	return n
}

// downtime returns since when a node is down: the end of the last connection to it or, if no
// running process has had one, the start of the oldest.
func downtime(answers []kv.StatusAnswer, node kv.NodeID) (best kv.Downtime) {
	for _, a := range answers {
		for _, n := range a.Status.Nodes {
			if n.ID == node && !n.DownSince.IsZero() && isMorePrecise(n.Downtime, best) {
				best = n.Downtime
			}
		}
	}
	return best
}

func isMorePrecise(a, b kv.Downtime) bool {
	switch {
	case b.DownSince.IsZero():
		return true
	case a.DownEarlier != b.DownEarlier:
		return b.DownEarlier
	case a.DownEarlier:
		return a.DownSince.Before(b.DownSince)
	}
	return a.DownSince.After(b.DownSince)
}
