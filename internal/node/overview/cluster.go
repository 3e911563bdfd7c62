package overview

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Answer is a node's status, or the error of the request for it.
type Answer struct {
	// Endpoint is the address that was asked, empty if another node relayed the request.
	// Node is 0 if it is not known which node should have answered.
	Endpoint string
	Node     kv.NodeID
	Status   kv.Status
	Err      error
}

// View is the merged status of all nodes.
type View struct {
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
	// Findings are the faults that the nodes have found. Troubles describes them too.
	Findings health.Findings `json:"findings,omitempty"`
	// Troubles are the problems, in words, the worst first.
	Troubles []string `json:"troubles"`
	// Advice has a remedy for each of Troubles, "" if its text has it.
	Advice []string `json:"advice"`
	// Warnings are risks of a cluster that works as it was set up, each with its remedy.
	Warnings []string `json:"warnings,omitempty"`
	// Backups is the status of the cluster's automatic backups, nil if it makes none.
	Backups *kv.BackupStatus `json:"backups,omitempty"`
}

// Shards has the shards of a cluster: {"shards":[{"id":0,…}]}.
type Shards struct {
	Shards []Shard `json:"shards"`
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

// Node is one node in a View.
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

// Merge merges the answers of the nodes. At least one must have answered.
func Merge(answers []Answer) View {
	t := View{Nodes: mergeNodes(answers), Findings: health.Merge(statusAnswers(answers))}
	names := map[kv.NodeID]string{}
	for _, node := range t.Nodes {
		names[node.ID] = node.Name
	}
	for _, v := range answers {
		if v.Err == nil {
			t.Cluster = v.Status.Cluster
			t.Follow = MergeFollow(t.Follow, v.Status.Follow)
			t.Standbys = mergeStandbys(t.Standbys, v.Status.Standbys)
			t.Revision = max(t.Revision, v.Status.Revision)
			t.Alarms = append(t.Alarms, v.Status.Alarms...)
			t.Backups = mergeBackups(t.Backups, v.Status.Backups)
			t.Replicas = min(cmp.Or(t.Replicas, v.Status.Replicas),
				cmp.Or(v.Status.Replicas, t.Replicas))
		}
	}
	slices.SortFunc(t.Alarms, kv.Alarm.Compare)
	t.Alarms = slices.Compact(t.Alarms)
	t.Shards, t.Tenants = t.mergeShards(answers, names), newestTenants(answers).Count
	for at := range t.Shards {
		shard := &t.Shards[at]
		for i := range t.Nodes {
			t.Nodes[i].count(shard)
		}
		for i := range shard.Replicas {
			r := &shard.Replicas[i]
			switch n := t.Node(r.Node); {
			case n == nil:
			case n.Condition == StateDown:
				r.Silent = true // its leader may not have noticed yet
			case r.Learner && n.State != StateUnreachable:
				r.Silent = false // it can't answer before it has its snapshot
			}
		}
		shard.NoMajority = shard.lacksMajority(answers)
	}
	safety := t.assess(answers)
	if t.IsWhole() {
		t.Survives = safety.Survives()
	}
	for i := range t.Nodes {
		switch n := &t.Nodes[i]; {
		case n.Leaving:
			n.Reason = cmp.Or(t.remaining(n.ID, safety), noShards+", and is about to go")
		case n.Drained && n.Condition == StateReady:
			n.Reason = t.remaining(n.ID, safety)
		}
	}
	t.diagnose(answers)
	return t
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

func mergeNodes(answers []Answer) []Node {
	var reports []kv.NodeStatus
	for _, v := range answers {
		reports = append(reports, v.Status.Nodes...)
	}
	nodes, declared := map[kv.NodeID]Node{}, kv.DeclaredLost(reports)
	for _, v := range answers {
		for _, n := range v.Status.Nodes {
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
	for _, v := range answers {
		if v.Err == nil {
			nodes[v.Status.Node] = nodes[v.Status.Node].answered(&v)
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
func (n Node) missed(answers []Answer) Node {
	reported := kv.NodeStatus{Name: n.Name, Client: n.Client} // by all nodes together
	met := false
	for _, v := range answers {
		if v.Err != nil && (v.Node == n.ID || v.Node == 0 && n.Client == v.Endpoint) {
			n.Reason = v.reason()
		}
		for _, other := range v.Status.Nodes {
			if other.ID == n.ID {
				reported.Connected = reported.Connected || other.Connected
				reported.Unmet = reported.Unmet || other.Unmet
				met = met || !other.Unmet && v.Status.Node < n.ID // later nodes can't tell
				met = met || other.DeclaredLost
			}
		}
		met = met || hasVoter(v.Status.Shards, n.ID)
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

// reason returns why a node did not answer, without facts that the context shows.
func (v *Answer) reason() string {
	err := v.Err
	if cause, ok := errors.AsType[syscall.Errno](err); ok {
		err = cause
	}
	if v.Endpoint == "" {
		return err.Error()
	}
	return fmt.Sprintf("%v at %s", err, v.Endpoint)
}

// answered fills in a node from its own status.
func (n Node) answered(v *Answer) Node {
	n.ID, n.Name = v.Status.Node, v.Status.Name
	n.Client = cmp.Or(n.Client, v.Endpoint)
	n.Version, n.Zone, n.Revision = v.Status.Version, v.Status.Zone, v.Status.Revision
	n.AvoidsLeading, n.Certificates = v.Status.AvoidsLeading, v.Status.Certificates
	n.ReadOnly = v.Status.ReadOnly
	n.State, n.Reason, n.Storage = StateReady, "", &v.Status.Storage
	n.Loss = kv.Loss{}
	if !v.Status.Ready {
		n.State, n.Reason = StateWaiting, v.Status.Waiting
	}
	n.Condition = n.State
	switch {
	case n.Leaving:
		n.Condition = StateLeaving
	case v.Status.Joining:
		n.Condition = StateJoining
	}
	return n
}

func (t *View) mergeShards(answers []Answer, names map[kv.NodeID]string) []Shard {
	best := map[kv.ShardID]kv.ShardStatus{}
	commit := map[kv.ShardID]uint64{}
	reads := map[kv.ShardID]int64{} // followers serve some
	// A follower may have applied a split or a merge before its leader.
	furthest := map[kv.ShardID]kv.ShardStatus{}
	for _, v := range answers {
		for _, s := range v.Status.Shards {
			s = t.withoutFormerLeader(answers, s)
			if known, ok := best[s.ID]; !ok || isMoreReliable(&s, &known) {
				best[s.ID] = s
			}
			if known, ok := furthest[s.ID]; !ok || s.Applied > known.Applied {
				furthest[s.ID] = s
			}
			commit[s.ID] = max(commit[s.ID], s.Commit)
			reads[s.ID] += s.Traffic.Reads
		}
	}
	var reported []kv.ShardStatus
	for id, s := range best {
		if later := furthest[id]; later.Applied > s.Applied {
			s.Start, s.End = later.Start, later.End
		}
		reported = append(reported, s)
	}
	shards := []Shard{}
	for _, s := range withoutOverlaps(reported) {
		shard := Shard{LeaderName: names[s.Leader], Unconfirmed: s.Replicas == nil}
		shard.Replicas = replicasOf(answers, &s, commit[s.ID], names)
		s.Replicas, s.Traffic.Reads = nil, reads[s.ID]
		shard.Shard = kvjson.NewStatus(kv.Status{Shards: []kv.ShardStatus{s}}).Shards[0]
		shards = append(shards, shard)
	}
	slices.SortFunc(shards, func(a, b Shard) int { return cmp.Compare(a.ID, b.ID) })
	return shards
}

// isMoreReliable reports whether a is more reliable than b. It prefers, in order: a later
// term, the leader's own status, one that names a leader, a complete replica's, and a
// higher commit index.
func isMoreReliable(a, b *kv.ShardStatus) bool {
	switch {
	case a.Term != b.Term:
		return a.Term > b.Term
	case (a.Replicas != nil) != (b.Replicas != nil):
		return a.Replicas != nil
	case (a.Leader != 0) != (b.Leader != 0):
		return a.Leader != 0
	case a.Joining != b.Joining:
		return b.Joining
	}
	return a.Commit > b.Commit
}

// replicasOf returns the replicas of s: the leader's list or, without one, the replicas
// of the nodes that answered, and then the others that the map names.
func replicasOf(
	answers []Answer, s *kv.ShardStatus, commit uint64, names map[kv.NodeID]string,
) []Replica {
	list := []Replica{}
	if s.Replicas != nil {
		for _, r := range s.Replicas {
			lag := r.Lag
			switch {
			case r.Node == s.Leader:
				lag = 0 // it has the entries that it is still syncing
			case r.Match == 0 && lag > 0:
				lag = ownLag(answers, r.Node, s.ID, commit)
			}
			list = append(list, Replica{r.Node, names[r.Node], r.Learner, lag, r.Silent})
		}
		return list
	}
	for _, v := range answers {
		if node, own := v.Status.Node, v.Shard(s.ID); own != nil {
			list = append(list, Replica{node, names[node], false, lagOf(own, commit), false})
		}
	}
	for _, node := range s.Nodes {
		if !slices.ContainsFunc(list, func(r Replica) bool { return r.Node == node }) {
			// A leader that could not be asked may well hear from it.
			list = append(list, Replica{Node: node, NodeName: names[node], Silent: s.Leader == 0})
		}
	}
	return list
}

// ownLag returns a replica's lag by the answer of its node, 0 if there is none. Its leader does
// not know it before the replica has answered in this term.
func ownLag(answers []Answer, node kv.NodeID, shard kv.ShardID, commit uint64) uint64 {
	v := answerOf(answers, node)
	if v == nil {
		return 0
	}
	if own := v.Shard(shard); own != nil {
		return lagOf(own, commit)
	}
	return commit
}

func lagOf(own *kv.ShardStatus, commit uint64) uint64 { return commit - min(own.Applied, commit) }

// answerOf returns the answer of a node, nil if it has given none.
func answerOf(answers []Answer, node kv.NodeID) *Answer {
	for i := range answers {
		if v := &answers[i]; v.Err == nil && v.Status.Node == node {
			return v
		}
	}
	return nil
}

// Shard returns the status of the node's replica of a shard, nil if it has none.
func (v *Answer) Shard(id kv.ShardID) *kv.ShardStatus {
	own := v.Status.Shards
	i, ok := slices.BinarySearchFunc(own, id, func(s kv.ShardStatus, id kv.ShardID) int {
		return cmp.Compare(s.ID, id) // a node lists them in order
	})
	if !ok {
		return nil
	}
	return &own[i]
}

// IsWhole reports whether the shards are complete: the system shard, shards that together have
// every key, and all tenants.
func (t *View) IsWhole() bool {
	return t.hasAllKeys() && t.systemShard() != nil && t.TenantsMissing() == 0
}

// HasPlaces reports whether every shard's leader has reported its replicas.
func (t *View) HasPlaces() bool {
	return t.IsWhole() && !slices.ContainsFunc(t.Shards, func(s Shard) bool {
		return !t.HasLeadersList(&s)
	})
}

// HasLeadersList reports whether s.Replicas comes from the shard's leader.
func (t *View) HasLeadersList(s *Shard) bool {
	leader := t.Node(s.Leader) // views of earlier versions tell only whether it has answered
	return !s.Unconfirmed && leader != nil && leader.Storage != nil
}

// IsCurrent reports whether the view lists all nodes: the leader of the system shard has
// answered and has a quorum or, if no replica of it has answered, a node is ready.
func (t *View) IsCurrent() bool {
	system := t.systemShard()
	if system == nil {
		return t.countNodes(StateReady) > 0
	}
	return t.HasLeadersList(system) && system.hasMajority()
}

// systemShard returns the system shard, or nil if no node reported it.
func (t *View) systemShard() *Shard {
	if t.IsOfTenant() {
		return &t.Shards[0]
	}
	at := slices.IndexFunc(t.Shards, func(s Shard) bool { return s.ID == kv.SystemShard })
	if at < 0 {
		return nil
	}
	return &t.Shards[at]
}

// hasAllKeys reports whether the shards together have every key.
func (t *View) hasAllKeys() bool { return t.IsOfTenant() || len(Gaps(t.Shards)) == 0 }

// Node returns a node, nil if there is none with this ID.
func (t *View) Node(id kv.NodeID) *Node {
	at := slices.IndexFunc(t.Nodes, func(n Node) bool { return n.ID == id })
	if at < 0 {
		return nil
	}
	return &t.Nodes[at]
}

// NameOf returns a node's display name, even if it is not in the view.
func (t *View) NameOf(id kv.NodeID) string {
	if n := t.Node(id); n != nil {
		return n.Name
	}
	return kv.NodeName(id, "")
}
