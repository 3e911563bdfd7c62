package kv

// Loss describes a node that nobody reaches: in LostIn seconds others get its copies. Lost says
// that they do now, or have them. The leader of the system shard decides that.
type Loss struct {
	LostIn int64 `json:"lost_in_seconds,omitempty"`
	Lost   bool  `json:"lost,omitempty"`
	// DeclaredLost says that a recovery has taken its data directory as lost, and that no other
	// one has taken its place.
	DeclaredLost bool `json:"declared_lost,omitempty"`
}

// Contact is what the reporting node remembers of another.
type Contact struct {
	// Unmet says that the node was added after this one, which has never heard from it.
	Unmet bool `json:"unmet,omitempty"`
	// Directory is the data directory that the node had when they last met. It is 0 while they
	// are connected, and if they have not met since the start, unless it is declared lost.
	Directory Incarnation `json:"directory,omitempty,string"`
	// DetourSeconds is how long the detour to the node has lasted, if there is one.
	DetourSeconds int64 `json:"detour_seconds,omitempty"`
}

// DeclaredLost returns the nodes that a recovery has taken as lost, by what several nodes report.
// It leaves out a node of which one knows a directory that nobody has declared lost: that may have
// taken the place of the lost one while the others were down.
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
		// Who has declared a node lost without knowing its directory meant any.
		if n.Directory != 0 && !lost[directory{n.ID, n.Directory}] && !lost[directory{n.ID, 0}] {
			delete(nodes, n.ID)
		}
	}
	return nodes
}
