package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// Nodes is the nodes of a cluster: {"nodes":[{"id":1,"name":"n1",…}]}.
type Nodes struct {
	Nodes []kv.NodeStatus `json:"nodes"`
}

// NodeChange is a request about a node. To add one, it needs the address.
type NodeChange struct {
	// Name may be empty; the node then supplies it when it joins.
	Name string `json:"name,omitempty"`
	// Peer is the address that other nodes reach it at.
	Peer string `json:"peer,omitempty"`
	// Drained, if it is not nil, drains a node, or lets it have shards again.
	Drained *bool `json:"drained,omitempty"`
	// Learner is true to add a node as a learner, and false to promote one.
	Learner *bool `json:"learner,omitempty"`
}

// ChangedNode is a node after a NodeChange.
type ChangedNode struct {
	kv.NodeStatus
	// Unchanged is true if the request had only Drained, and the node was in that state
	// already.
	Unchanged bool `json:"unchanged,omitempty"`
}
