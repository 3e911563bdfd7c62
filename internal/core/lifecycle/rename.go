package lifecycle

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Rename is a start with another name than the data directory has.
type Rename struct {
	Dir      string
	From, To string
	// Peer is the address with which the node starts.
	Peer string
	// Others are the addresses of other nodes in its settings.
	Others []string
}

// Check returns kv.ErrInvalid if the start looks like a mistake: the directory of another member
// or cluster, or a copy of one. id and members are from the directory. ask returns the hello of the
// node at each address, nil if none answers.
func (r Rename) Check(
	id member.Identity, members []wire.Node, ask func(addresses []string) []*wire.Hello,
) error {
	if id.Role == wire.RoleUndecided {
		return r.Refuse("It can be renamed once it has run in its cluster")
	}
	var oldPeer string
	for _, node := range members {
		if node.ID == id.Node {
			oldPeer = node.Peer
		} else if node.Name == r.To {
			return fmt.Errorf("%w. If the name %s has become free since %s last ran, start "+
				"it once as %[3]s first", r.NameTaken(), r.To, r.From)
		}
	}
	addresses := append([]string{oldPeer}, r.Others...)
	for i, other := range ask(addresses) {
		switch {
		case other == nil:
		case other.Cluster == id.Cluster && other.Node.ID == id.Node:
			return r.Refuse("That node runs at " + addresses[i] + ", so this is a copy of its " +
				"directory: give a new node an empty one")
		case other.Cluster != id.Cluster && i > 0: // the old address may be reused
			return r.Refuse("The node at " + addresses[i] + " belongs to another cluster: to " +
				"join that one, give a new data directory")
		}
	}
	if len(members) == 1 || oldPeer == r.Peer {
		return nil
	}
	// The original of a copy may be stopped. With both running, one replica would vote twice.
	return r.Refuse("The cluster has that node at " + oldPeer + ". If this is a copy of its " +
		"directory, give the new node an empty one. To change both name and address, change " +
		"one in each start")
}

// Refuse returns the error that refuses the start for a reason.
func (r Rename) Refuse(reason string) error {
	return kv.Invalid("data: %s belongs to the node %q, not to %q. %s", r.Dir, r.From, r.To, reason)
}

// NameTaken returns the error for a new name that another member has.
func (r Rename) NameTaken() error {
	return r.Refuse(fmt.Sprintf("That is another member: %[1]s was not renamed. "+
		"To run %[2]s, set --data to the directory of %[2]s. To run %[1]s, set --name to %[1]s, "+
		"or to a new name that no member has", r.From, r.To))
}
