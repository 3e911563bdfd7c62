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
	// listed is the address from SetPeers. advertised comes from the hello of the peer's
	// last inbound connection, or from Suggest. Either is "" if unknown.
	listed, advertised string
}

// Suggest offers another address for a peer. It holds until the next suggestion or until
// the peer advertises its own, and is ignored while the peer is connected to this node.
func (t *Transport) Suggest(id kv.NodeID, address string) {
	p := t.peer(id)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.in.open() && address != p.listed {
		p.advertised = address
	}
}

// setNode replaces the description of the peer. If its listed address has changed, it
// reconnects, unless the peer advertises the address in use.
func (p *peer) setNode(node wire.Node) {
	p.mu.Lock()
	changed, present := p.listed != node.Peer, p.node.Peer
	p.listed, p.node = node.Peer, node
	if !changed || present != "" && present == p.advertised {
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

// setAdvertised records the peer's advertised address. A direct connection is kept: while it
// works, whatever runs at another address is a duplicate process.
func (p *peer) setAdvertised(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if address != "" && address != p.advertised && (p.out == nil || p.out.detour != nil) {
		p.node.Peer = address
	}
	p.advertised = address
}

// address returns where the peer was last reached, or is expected now.
func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.node.Peer
}

// candidates returns the addresses to dial, starting with p.address(). While there is a
// direct connection, that is the only one.
func (p *peer) candidates() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := []string{p.node.Peer}
	if p.out != nil && p.out.detour == nil {
		return list
	}
	for _, other := range []string{p.advertised, p.listed} {
		if other != "" && !slices.Contains(list, other) {
			list = append(list, other)
		}
	}
	return list
}
