package lifecycle

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Report is what a node says of itself and its cluster when it is asked.
type Report struct {
	Cluster kv.ClusterID
	Node    wire.Node
	// Origin is Description.Origin.
	Origin string
	// Founding does not exist if the node belongs to no cluster yet.
	Founding member.Founding
	// Map is nil if only a hello of the node is known.
	Map *placement.Map
	// Nodes are the current and former members.
	Nodes []placement.Node
	// Directories has the node's directory and those that it has met.
	Directories map[kv.NodeID]kv.Incarnation
	// HasLeader is Status.HasLeader.
	HasLeader bool
	// planned is member.Lost.Planned.
	planned member.Recovered
	// address is where the node was asked.
	address string
}

// reportBody follows a node's hello in its answer.
type reportBody struct {
	Map         json.RawMessage              `json:"map"`
	Directories map[kv.NodeID]kv.Incarnation `json:"directories"`
	Nodes       []placement.Node             `json:"nodes,omitempty"`
	HasLeader   bool                         `json:"has_leader,omitempty"`
	Planned     []byte                       `json:"planned,omitempty"`
}

// EncodeReport returns the part of the node's report that its hello lacks. nodes is State.Nodes,
// with the addresses at which the node reaches them.
func (s *State) EncodeReport(nodes []placement.Node) ([]byte, error) {
	return json.Marshal(reportBody{
		Map: s.Map.Encode(), Directories: s.directories(), Nodes: nodes, HasLeader: s.HasLeader,
		Planned: []byte(s.Lost.Planned()),
	})
}

// DecodeReport reads a hello and the result of EncodeReport, which may be nil.
func DecodeReport(h *wire.Hello, encoded []byte) (*Report, error) {
	founding, err := member.DecodeFounding(h.Founding)
	if err != nil {
		return nil, err
	}
	r := &Report{Cluster: h.Cluster, Node: h.Node, Origin: h.Origin, Founding: founding}
	body := reportBody{Directories: map[kv.NodeID]kv.Incarnation{h.Node.ID: h.Node.Incarnation}}
	if encoded != nil {
		if err := json.Unmarshal(encoded, &body); err != nil {
			return nil, fmt.Errorf("%w: report: %v", kv.ErrCorrupt, err)
		}
		m, err := placement.DecodeMap(body.Map)
		if err != nil {
			return nil, err
		}
		r.Map, r.Nodes = &m, slices.Clone(m.Nodes)
	}
	r.Directories, r.HasLeader = body.Directories, body.HasLeader
	r.planned = member.Recovered(body.Planned)
	if body.Nodes != nil {
		r.Nodes = body.Nodes
	}
	return r, nil
}

// version returns the version of the report's map, 0 if that is unknown.
func (r *Report) version() uint64 {
	if r.Map == nil {
		return 0
	}
	return r.Map.Version()
}

// entry returns the current member with the name of a node, or else with its address, or nil.
func (r *Report) entry(node wire.Node) (found *placement.Node) {
	for i := range r.Nodes {
		switch n := &r.Nodes[i]; {
		case n.State == placement.NodeGone:
		case n.Name == node.Name:
			return n
		case n.Peer == node.Peer && (n.Name == "" || n.ID == node.ID):
			found = n
		}
	}
	return found
}

// AwaitsAnew reports whether the cluster has added a member at an address after a directory ran
// there, and that member has yet to start.
func (r *Report) AwaitsAnew(peer string, ran Description) bool {
	return slices.ContainsFunc(r.Nodes, func(n placement.Node) bool {
		return n.Peer == peer && n.Name == "" && n.State != placement.NodeGone &&
			(r.Cluster != ran.Cluster || n.ID > ran.Node)
	})
}

// sameCluster reports whether two reports are from one founding.
func (r *Report) sameCluster(other *Report) bool {
	return r.Cluster == other.Cluster && r.Founding.Matches(other.Founding)
}

// String names the node and its address.
func (r *Report) String() string { return r.Node.Name + " at " + r.address }
