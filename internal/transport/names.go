package transport

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// nameOf returns what messages call a node: its name, or else its number.
func nameOf(node wire.Node) string {
	if node.Name == "" {
		return numbered(node.ID)
	}
	return node.Name
}

// numbered returns an ID in a form that is no valid name. NodeID.String is one, and may be
// that of another node.
func numbered(id kv.NodeID) string { return fmt.Sprintf("node %d", uint64(id)) }

func (t *Transport) name() string { return nameOf(t.opts.Self) }

func (p *peer) name() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return nameOf(p.node)
}
