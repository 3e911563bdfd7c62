package survey

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
)

// Rebuild asks a verdict about the stopped node to which a data directory belongs.
type Rebuild struct {
	owner   repair.Owner
	reports *placement.Reports
	verdict *verdict.Verdict
}

// NewRebuild judges the answers of a survey, which must be usable.
func NewRebuild(owner repair.Owner, answers []kv.StatusAnswer) *Rebuild {
	reports := placement.NewReports(answers)
	return &Rebuild{owner: owner, reports: reports, verdict: verdict.Judge(nil, reports)}
}

// Peers returns the peer addresses of all other nodes.
func (r *Rebuild) Peers() (peers []string) {
	for _, n := range r.verdict.Nodes {
		if n.Name != r.owner.Name && n.Peer != "" {
			peers = append(peers, n.Peer)
		}
	}
	return peers
}

// stoppedNode returns the ID of the directory's node, or an error unless that is a stopped member.
func (r *Rebuild) stoppedNode() (kv.NodeID, error) {
	v, name := r.verdict, r.owner.Name
	at := slices.IndexFunc(v.Nodes, func(n verdict.Node) bool { return n.Name == name })
	switch {
	case r.owner.Cluster != 0 && r.owner.Cluster != v.Cluster:
		return 0, fmt.Errorf("the directory belongs to cluster %v, the endpoints to cluster %v",
			r.owner.Cluster, v.Cluster)
	case at < 0:
		return 0, fmt.Errorf("the cluster has no node %q", name)
	case len(v.Nodes) == 1:
		return 0, fmt.Errorf("%s is the only node: no other has a copy of its data", name)
	case v.Nodes[at].State != verdict.StateUnreachable:
		return 0, fmt.Errorf("%s is running, at %s: stop it first", name, v.Nodes[at].Client)
	}
	return v.Nodes[at].ID, nil
}

// Refusals returns the reasons why the directory must not be set aside, if there are any.
func (r *Rebuild) Refusals() []error {
	id, err := r.stoppedNode()
	if err != nil {
		return []error{err}
	}
	return r.verdict.MayRebuild(id)
}

// Copies returns the replicas that the node should have, as their leaders know them.
func (r *Rebuild) Copies() (map[kv.ShardID]repair.Copy, error) {
	id, err := r.stoppedNode()
	if err != nil {
		return nil, err
	}
	copies := map[kv.ShardID]repair.Copy{}
	for _, q := range r.verdict.Quorums {
		if q.Voters == nil {
			continue // no leader has answered
		}
		c := repair.Copy{Needed: r.verdict.WhyNeeded(&q, id)}
		for _, rep := range r.reports.Led(q.ID).Replicas {
			if rep.Node == id {
				c.Replica, c.Acknowledged = rep.ID, rep.Match
			}
		}
		copies[q.ID] = c
	}
	return copies, nil
}
