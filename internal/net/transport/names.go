package transport

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// nameOf returns what messages call a node: its name, or else its number.
func nameOf(node wire.Node) string { return kv.NodeName(node.ID, node.Name) }

// numbered returns what messages call a node whose name is not known.
func numbered(id kv.NodeID) string { return kv.NodeName(id, "") }

func (t *Transport) name() string { return nameOf(t.opts.Self) }

func (p *peer) name() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return nameOf(p.node)
}
