package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// movedTo returns options with another address of the node itself.
func movedTo(address string, o Options) Options {
	o.Listen, o.Self.Peer = address, address
	return o
}

// mustReach checks that a transport has a direct connection to a peer at an address.
func mustReach(t *testing.T, tr *Transport, id kv.NodeID, address string) {
	t.Helper()
	if p := tr.peer(id).status(); !p.Connected || p.Via != 0 || p.Node.Peer != address {
		t.Errorf("want a direct connection to %s: %+v", address, p)
	}
}

func TestPeerTellsItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		a := start(t, options(network, 1, &recorder{}))
		start(t, options(network, 3, &recorder{}))
		b := start(t, options(network, 2, &recorder{}))
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
		b.Close()
		start(t, movedTo("new-host", options(network, 2, &recorder{})))
		time.Sleep(5 * second)
		mustReach(t, a, 2, "new-host")
		a.SetPeers([]wire.Node{node(2), node(3)})
		time.Sleep(5 * second)
		mustReach(t, a, 2, "new-host")
	})
}

// After a recovery, the map has no address of the remaining node at first.
func TestPeerIsListedWithoutAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		o := options(network, 1, &recorder{})
		o.Peers = []wire.Node{{ID: 2}}
		a := start(t, o)
		start(t, options(network, 2, &recorder{}))
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
	})
}

// The peer restarts at the address that the list has for it already, and can't tell that.
func TestListChangesBeforePeerMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, here := newPipes(), &recorder{}
		a := start(t, options(network, 1, here))
		b := start(t, options(network, 2, &recorder{}))
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
		moved := movedTo("new-host", options(network, 2, &recorder{}))
		moved.network = inboundOnly{network}
		before := here.unreachableTold()
		a.SetPeers([]wire.Node{moved.Self})
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
		if here.unreachableTold() != before {
			t.Error("the connection was broken")
		}
		b.Close()
		start(t, moved)
		time.Sleep(5 * second)
		mustReach(t, a, 2, "new-host")
	})
}

func TestPeerTellsAnAddressThatNobodyHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		a := start(t, options(network, 1, &recorder{}))
		time.Sleep(5 * second)
		o := options(network, 2, &recorder{})
		o.Self.Peer = "nowhere"
		start(t, o)
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
	})
}

// A second process of a node must not get messages while the first one does: both would vote.
func TestSecondProcessIsNotDialled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		a := start(t, options(network, 1, &recorder{}))
		start(t, options(network, 2, &recorder{}))
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
		start(t, movedTo("new-host", options(network, 2, &recorder{})))
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
	})
}
