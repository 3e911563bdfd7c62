package transport

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// nameOf returns a node's display name: its name, or else its ID.
func nameOf(node wire.Node) string { return kv.NodeName(node.ID, node.Name) }

// nameOfID returns the display name of a node known only by ID.
func nameOfID(id kv.NodeID) string { return kv.NodeName(id, "") }

func (t *Transport) name() string { return nameOf(t.opts.Self) }

func (p *peer) name() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return nameOf(p.node)
}
