package survey

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/node/repair"
)

// Redundancy is what a series of surveys shows of a cluster's replicas.
// The zero value has seen none.
type Redundancy struct {
	overview.View
	answers []overview.Answer
	// floors are the commit indexes of the shards when they were first seen.
	floors map[kv.ShardID]uint64
}

// Update takes in the answers of a survey, which must be usable.
func (c *Redundancy) Update(answers []overview.Answer) {
	c.View, c.answers = overview.Merge(answers), answers
	if c.floors == nil {
		c.floors = map[kv.ShardID]uint64{}
	}
	for _, s := range c.Shards {
		if _, known := c.floors[s.ID]; !known && s.Leader != 0 {
			c.floors[s.ID] = s.Commit
		}
	}
}

// PeersOf returns the peer addresses of all other nodes.
func (c *Redundancy) PeersOf(owner repair.Owner) (peers []string) {
	for _, n := range c.Nodes {
		if n.Name != owner.Name && n.Peer != "" {
			peers = append(peers, n.Peer)
		}
	}
	return peers
}

// Stopped returns the index of a node in Nodes, or an error unless that is down.
func (c *Redundancy) Stopped(owner repair.Owner) (at int, err error) {
	at = slices.IndexFunc(c.Nodes, func(n overview.Node) bool { return n.Name == owner.Name })
	switch {
	case owner.Cluster != 0 && owner.Cluster != c.Cluster:
		err = fmt.Errorf("nothing was changed: the directory belongs to cluster %v, the endpoints "+
			"to cluster %v", owner.Cluster, c.Cluster)
	case at < 0:
		err = fmt.Errorf("nothing was changed: the cluster has no node %q", owner.Name)
	case c.Nodes[at].State != overview.StateUnreachable:
		err = fmt.Errorf("nothing was changed: %s is running, at %s: stop it first", owner.Name,
			c.Nodes[at].Client)
	}
	return at, err
}

// ReplicasOn returns the replicas that a node should have, as the leaders know them.
func (c *Redundancy) ReplicasOn(id kv.NodeID) map[kv.ShardID]repair.Copy {
	copies := map[kv.ShardID]repair.Copy{}
	for i := range c.Shards {
		s := &c.Shards[i]
		leader := c.ownStatus(s.ID, s.Leader)
		if leader == nil || leader.Replicas == nil || s.Leader == id {
			continue
		}
		c := repair.Copy{Needed: c.lacks(s, id, c.floors[s.ID])}
		for _, r := range leader.Replicas {
			if r.Node == id {
				c.Replica = r.ID
			}
		}
		copies[s.ID] = c
	}
	return copies
}

// WhyNeeded returns the reasons why the cluster needs the data of a node, if any.
func (c *Redundancy) WhyNeeded(owner repair.Owner) []error {
	isThis := owner.Cluster == 0 || owner.Cluster == c.Cluster
	if isThis && len(c.Nodes) == 1 && c.Nodes[0].Name == owner.Name {
		return []error{fmt.Errorf("nothing was changed: %s is the only node: no other has a "+
			"copy of its data", owner.Name)}
	}
	at, err := c.Stopped(owner)
	if err != nil {
		return []error{err}
	}
	var problems []error
	bad := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("nothing was changed: "+format, args...))
	}
	if !c.IsWhole() {
		bad("not all shards are known to the nodes that answer: start more nodes")
	}
	const tenantsNamedMax = 3
	tenants := 0
	for i := range c.Shards {
		s := &c.Shards[i]
		if why := c.lacks(s, c.Nodes[at].ID, c.floors[s.ID]); why != "" {
			if !s.ID.IsTenant() {
				bad("shard %d %s", uint32(s.ID), why)
			} else if tenants++; tenants <= tenantsNamedMax {
				bad("tenant %s %s", s.Tenant, why)
			}
		}
	}
	if tenants > tenantsNamedMax {
		bad("%d tenants in all need it", tenants)
	}
	return problems
}

// lacks returns why a shard needs a node, "" if it does not. Only full replicas count: a
// node may answer and have no data yet. A full replica votes, answers the leader, and has
// all entries committed when the command began (floor), since perhaps only the node to
// remove and one other have acknowledged them.
func (c *Redundancy) lacks(s *overview.Shard, without kv.NodeID, floor uint64) string {
	leader := c.ownStatus(s.ID, s.Leader)
	if leader == nil || leader.Replicas == nil || s.Leader == without {
		return "has no leader among the others"
	}
	if !slices.ContainsFunc(leader.Replicas, func(r kv.ReplicaStatus) bool {
		return r.Node == without
	}) {
		return "" // it has no replica
	}
	voters := 0
	var full, poor []string
	for _, r := range leader.Replicas {
		if !r.Learner {
			voters++
		}
		switch {
		case r.Node == without:
		case c.isFull(s.ID, &r, floor):
			full = append(full, c.NameOf(r.Node))
		default:
			poor = append(poor, c.NameOf(r.Node))
		}
	}
	needed := voters/2 + 1
	if len(full) >= needed {
		return ""
	}
	text := fmt.Sprintf("needs %d full copies, and without this one there is %d (%s)",
		needed, len(full), strings.Join(full, ", "))
	if len(poor) > 0 {
		text += "; that of " + strings.Join(poor, ", ") + " is not there, or not complete yet"
	}
	return text
}

// isFull reports whether a replica in its leader's list is a full replica, and its node
// confirms it.
func (c *Redundancy) isFull(shard kv.ShardID, r *kv.ReplicaStatus, floor uint64) bool {
	node, own := c.Node(r.Node), c.ownStatus(shard, r.Node)
	return node != nil && node.State == overview.StateReady && own != nil && !own.Joining &&
		(own.Replica == 0 || own.Replica == r.ID) && !r.Learner && !r.Silent &&
		max(r.Match, own.Applied) >= floor && c.Findings.CountsForQuorum(r.Node, shard)
}

// ownStatus returns a node's own status of a shard, nil if the node does not answer or has
// no replica.
func (c *Redundancy) ownStatus(shard kv.ShardID, node kv.NodeID) *kv.ShardStatus {
	for i := range c.answers {
		v := &c.answers[i]
		if v.Err != nil || v.Status.Node != node {
			continue
		}
		return v.Shard(shard)
	}
	return nil
}
