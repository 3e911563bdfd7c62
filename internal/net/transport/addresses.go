package transport

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// addresses say where a peer may run. They differ while it moves, and either may be right: the
// list changes before the peer restarts at its new address, or after that.
type addresses struct {
	// node has the address that is dialled first.
	node wire.Node
	// listed is the address that SetPeers gave. told is from the hello of the last connection
	// that the peer dialled, or from Suggest. Either is "" if it is not known.
	listed, told string
}

// Suggest names another address at which a peer may run. It counts until the next one, or until
// the peer tells its own. It is ignored while the peer is connected to this node.
func (t *Transport) Suggest(id kv.NodeID, address string) {
	p := t.peer(id)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.in.open() && address != p.listed {
		p.told = address
	}
}

// setNode replaces the description of the peer. If its listed address has changed, it
// reconnects, unless the peer has told that it runs at the present one.
func (p *peer) setNode(node wire.Node) {
	p.mu.Lock()
	changed, present := p.listed != node.Peer, p.node.Peer
	p.listed, p.node = node.Peer, node
	if !changed || present != "" && present == p.told {
		p.node.Peer = present
	}
	moved, out := p.node.Peer != present, p.out
	p.mu.Unlock()
	if changed {
		p.redialNow()
	}
	if moved && out != nil {
		out.fail(errors.New("the peer has a new address"))
	}
}

// setTold notes the address that the peer has told. A direct connection stays: while it works,
// whatever runs at another address is a second process.
func (p *peer) setTold(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if address != "" && address != p.told && (p.out == nil || p.out.detour != nil) {
		p.node.Peer = address
	}
	p.told = address
}

// address returns where the peer was last reached, or is expected now.
func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.node.Peer
}

// candidates returns the addresses to dial, in that order. The first is that of address. It is
// the only one while there is a direct connection.
func (p *peer) candidates() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := []string{p.node.Peer}
	if p.out != nil && p.out.detour == nil {
		return list
	}
	for _, other := range []string{p.told, p.listed} {
		if other != "" && !slices.Contains(list, other) {
			list = append(list, other)
		}
	}
	return list
}
