package transport

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// process is the one process that runs as a peer. It counts as running while one of its
// connections for messages is open. These end with it, or after Timing.Dead if its machine is gone.
type process struct {
	running wire.Node
	conns   []*conn
}

// refusedAsCopy is the reason for refusing a second process with the same name and incarnation. It
// is part of the protocol: the other side recognizes the refusal by it.
const refusedAsCopy = "another process runs as this node, with a copy of the same data directory"

// admit refuses the sender of a hello if another process runs as the same node. Both would vote,
// or the second would replace the first.
func (p *peer) admit(c *conn, h *wire.Hello) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(c *conn) bool { return !c.alive() })
	switch first, next := &p.running, &h.Node; {
	case len(p.conns) == 0 || *first == *next:
	case first.Name != next.Name:
		return refuse("%s is the same node as %s, which runs: start a new node with an "+
			"empty data directory, and with --join instead of initial-cluster",
			next.Name, first.Name)
	case first.Incarnation != next.Incarnation:
		return refuse("the name %s is taken: another node with it runs, with a data directory "+
			"of its own; give this one its own name with --name, or stop the other", next.Name)
	default:
		return refuse(refusedAsCopy)
	}
	if h.Purpose == wire.ForMessages || h.Purpose == wire.ForHeartbeats {
		p.running, p.conns = h.Node, append(p.conns, c)
	}
	return nil
}
