package kv

import "time"

// Loss describes an unreachable node. In LostIn seconds its replicas will be rebuilt on
// other nodes; Lost is set once that has started. The leader of the system shard decides.
type Loss struct {
	LostIn int64 `json:"lost_in_seconds,omitempty"`
	Lost   bool  `json:"lost,omitempty"`
	// DeclaredLost is true if a recovery declared the node's data directory lost, and no
	// new one has replaced it.
	DeclaredLost bool `json:"declared_lost,omitempty"`
}

// Downtime says since when a node can't be reached. It is zero for one that can.
type Downtime struct {
	DownSince time.Time `json:"down_since,omitzero"`
	// DownEarlier is true if the node was already down when the reporting process first tried to
	// reach it, at DownSince.
	DownEarlier bool `json:"down_earlier,omitempty"`
}

// Contact is what the reporting node remembers of another.
type Contact struct {
	// Unmet is true if the node was added after the reporting node, which has never heard
	// from it.
	Unmet bool `json:"unmet,omitempty"`
	// Directory is the data directory that the node had when they last met. It is 0 while they
	// are connected, and if they have not met since the start, unless it is declared lost.
	Directory Incarnation `json:"directory,omitempty,string"`
	// DetourSeconds is how long the detour to the node has lasted, if there is one.
	DetourSeconds int64 `json:"detour_seconds,omitempty"`
	// JustConnected is true for the first five seconds of a connection. It is not serialized.
	JustConnected bool `json:"-"`
}

// DeclaredLost merges several nodes' reports into the set of nodes that a recovery
// declared lost. It omits a node if some report knows a data directory of it that nobody
// declared lost: that may have replaced the lost one while the other reporters were down.
func DeclaredLost(reports []NodeStatus) map[NodeID]bool {
	type directory struct {
		node NodeID
		id   Incarnation
	}
	nodes, lost := map[NodeID]bool{}, map[directory]bool{}
	for i := range reports {
		if n := &reports[i]; n.DeclaredLost {
			nodes[n.ID], lost[directory{n.ID, n.Directory}] = true, true
		}
	}
	for i := range reports {
		n := &reports[i]
		// A declaration without a directory covers all of the node's directories.
		if n.Directory != 0 && !lost[directory{n.ID, n.Directory}] && !lost[directory{n.ID, 0}] {
			delete(nodes, n.ID)
		}
	}
	return nodes
}
