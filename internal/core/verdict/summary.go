package verdict

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Summary is the cluster as all its nodes together report it. It is the part of a Verdict that
// travels as JSON, so its methods also work in a client.
type Summary struct {
	Cluster  kv.ClusterID `json:"cluster_id,string"`
	Revision kv.Revision  `json:"revision"`
	Nodes    []Node       `json:"nodes"`
	Shards   []Shard      `json:"shards"`
	// Tenants is their number. Shards lacks those that are on none of the nodes that answer.
	Tenants int `json:"tenants,omitempty"`
	// Replicas is the replication factor: the lowest setting among the nodes, or 0 if
	// none reports it.
	Replicas int `json:"replicas,omitempty"`
	// Follow is nil unless the cluster has followed another one, is told to, or is fenced.
	Follow *kv.FollowStatus `json:"follow,omitempty"`
	// Standbys are the clusters that follow this one.
	Standbys []kv.Standby `json:"standbys,omitempty"`
	// Alarms are the alarms that any of the nodes knows.
	Alarms []kv.Alarm `json:"alarms,omitempty"`
	// Serves is true if every shard accepts reads and puts.
	Serves bool `json:"serves"`
	// Survives is how many more arbitrary node failures all shards can tolerate.
	Survives int `json:"failures_survived"`
	// Backups is the status of the cluster's automatic backups, nil if it makes none.
	Backups *kv.BackupStatus `json:"backups,omitempty"`
}

// The states of a node. Node.State is one of the first three; Node.Condition may be any.
const (
	StateReady       = "ready"
	StateWaiting     = "waiting"
	StateUnreachable = "unreachable"
	// A joining node has no complete replicas of its shards yet.
	StateJoining = "joining"
	// A leaving node was removed from the cluster, but still has replicas.
	StateLeaving = "leaving"
	// A node that is down does not answer, and no other node is connected to it.
	StateDown = "down"
	// A node that is not started was added to the cluster, and has not joined it yet.
	StateNotStarted = "not started"
)

// IsNotStarted reports whether a node was added, and has not joined yet. One that was added
// without a name gets it when it joins.
func IsNotStarted(n *kv.NodeStatus) bool {
	return !n.Connected && n.Client == "" && (n.Name == "" || n.Unmet)
}

// Node is one node in a Summary.
type Node struct {
	ID     kv.NodeID `json:"id"`
	Name   string    `json:"name"`
	Peer   string    `json:"peer"`
	Client string    `json:"client"`
	State  string    `json:"state"`
	// Condition is a more precise state.
	Condition string `json:"condition"`
	Setup
	// Revision is the highest revision that the node knows.
	Revision kv.Revision `json:"revision"`
	// Leads is the number of shards that the node leads.
	Leads int `json:"leads"`
	// Behind is the number of log entries of all shards that the node is known to lack.
	Behind uint64 `json:"behind"`
	// votersBehind is Behind without learners, on which nothing depends.
	votersBehind uint64
	// Storage is nil if the node does not answer.
	Storage *kv.StorageStatus `json:"storage,omitempty"`
	// Reason is the reason why the node waits, or does not answer.
	Reason string `json:"reason,omitempty"`
	// Certificates is empty without TLS, and if the node does not answer.
	Certificates []kv.Certificate `json:"certificates,omitempty"`
	Membership
	kv.Loss
	kv.Downtime
}

// Setup is what a node was started with. It is empty if the node does not answer.
type Setup struct {
	Version string `json:"version,omitempty"`
	// Zone is the node's zone label, if any.
	Zone string `json:"zone,omitempty"`
	// AvoidsLeading is its setting avoid-leading.
	AvoidsLeading bool `json:"avoids_leading,omitempty"`
	// ReadOnly is true if it was restored only to be read.
	ReadOnly bool `json:"read_only,omitempty"`
}

// Membership is the state of a node's membership, whether it runs or not.
type Membership struct {
	// Leaving is true if the node was removed.
	Leaving bool `json:"leaving,omitempty"`
	// Drained is true if other nodes take over its replicas, or have done so.
	Drained bool `json:"drained,omitempty"`
	// Learner is true if it does not vote until it is promoted.
	Learner bool `json:"learner,omitempty"`
}

// Shard is a shard as its leader sees it or, without a leader, as the most advanced
// replica does. Its traffic has the reads of all replicas.
type Shard struct {
	kvjson.Shard
	LeaderName string    `json:"leader_name"`
	Replicas   []Replica `json:"replicas"`
	// NoMajority is true if no quorum of replicas answers. The shard's status may then be
	// stale.
	NoMajority bool `json:"no_majority,omitempty"`
	// Unconfirmed is true if the list of replicas is not from a leader. Some may be
	// learners, or not exist.
	Unconfirmed bool `json:"replicas_unconfirmed,omitempty"`
}

// Replica is a replica of a shard.
type Replica struct {
	Node     kv.NodeID `json:"node"`
	NodeName string    `json:"node_name"`
	Learner  bool      `json:"learner"`
	// Lag is the number of log entries that the replica lacks, 0 if that is not known.
	Lag uint64 `json:"lag"`
	// Silent is true if the replica has not answered the leader recently or, if there is
	// none, the request for its status.
	Silent bool `json:"silent,omitempty"`
}

// IsWhole reports whether the shards are complete: the system shard, shards that together have
// every key, and all tenants.
func (c *Summary) IsWhole() bool {
	return c.hasAllKeys() && c.systemShard() != nil && c.TenantsMissing() == 0
}

// HasPlaces reports whether every shard's leader has reported its replicas.
func (c *Summary) HasPlaces() bool {
	return c.IsWhole() && !slices.ContainsFunc(c.Shards, func(s Shard) bool {
		return !c.HasLeadersList(&s)
	})
}

// HasLeadersList reports whether s.Replicas comes from the shard's leader.
func (c *Summary) HasLeadersList(s *Shard) bool {
	leader := c.Node(s.Leader)
	return !s.Unconfirmed && leader != nil && leader.Storage != nil
}

// IsCurrent reports whether the summary lists all nodes: the leader of the system shard has
// answered and has a quorum or, if no replica of it has answered, a node is ready.
func (c *Summary) IsCurrent() bool {
	system := c.systemShard()
	if system == nil {
		return c.countNodes(StateReady) > 0
	}
	return c.HasLeadersList(system) && system.hasMajority()
}

// systemShard returns the system shard, or nil if no node reported it.
func (c *Summary) systemShard() *Shard {
	if c.IsOfTenant() {
		return &c.Shards[0]
	}
	at := slices.IndexFunc(c.Shards, func(s Shard) bool { return s.ID == kv.SystemShard })
	if at < 0 {
		return nil
	}
	return &c.Shards[at]
}

// hasAllKeys reports whether the shards together have every key.
func (c *Summary) hasAllKeys() bool { return c.IsOfTenant() || len(Gaps(c.Shards)) == 0 }

// Node returns a node, nil if there is none with this ID.
func (c *Summary) Node(id kv.NodeID) *Node {
	at := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id })
	if at < 0 {
		return nil
	}
	return &c.Nodes[at]
}

// NameOf returns a node's display name, even if it is not in the summary.
func (c *Summary) NameOf(id kv.NodeID) string {
	if n := c.Node(id); n != nil {
		return n.Name
	}
	return kv.NodeName(id, "")
}

// countNodes returns the number of nodes in a condition.
func (c *Summary) countNodes(condition string) int {
	count := 0
	for _, n := range c.Nodes {
		if n.Condition == condition {
			count++
		}
	}
	return count
}

// startedNodes returns the number of nodes, without those that were only added.
func (c *Summary) startedNodes() int { return len(c.Nodes) - c.countNodes(StateNotStarted) }

// hasMajority reports whether enough voters answer the leader, as far as it is known.
func (s *Shard) hasMajority() bool {
	voters, responsive := s.voters()
	return voters == 0 || IsMajority(responsive, voters)
}

// voters returns the number of voters, and of those that answer their leader.
func (s *Shard) voters() (all, responsive int) {
	for _, r := range s.Replicas {
		if r.Learner {
			continue
		}
		all++
		if !r.Silent {
			responsive++
		}
	}
	return all, responsive
}
