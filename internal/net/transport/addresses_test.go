package transport

import (
	"bytes"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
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

// The first process takes no more connections for a moment. Its snapshot must not go to the second.
func TestSecondProcessGetsNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, count := newPipes(), 0
		a := start(t, options(network, 1, &recorder{}))
		start(t, options(network, 2, &recorder{}))
		time.Sleep(5 * second)
		start(t, movedTo("new-host", options(network, 2, &recorder{snapshot: taker(t, &count)})))
		time.Sleep(5 * second)
		network.mu.Lock()
		delete(network.listeners, "host2")
		network.mu.Unlock()
		if err := sendPairs(t, a, numberedPairs(1)); err == nil || count > 0 {
			t.Errorf("the second process has got %d pairs: %v", count, err)
		}
		mustReach(t, a, 2, "host2")
	})
}

// The peer tells an address while it is dialled at another. A relay dials the one that is noted.
func TestAddressIsThatOfTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		o := options(network, 2, &recorder{})
		o.network = inboundOnly{network}
		start(t, o)
		agreed := make(chan struct{})
		network.setWrapDialer(func(c net.Conn) net.Conn { return heldAgreed{c, agreed} })
		a := start(t, options(network, 1, &recorder{}))
		synctest.Wait()
		a.peer(2).setAdvertised("nowhere")
		close(agreed)
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host2")
	})
}

// heldAgreed is a connection that holds back the end of a handshake until a channel is closed.
type heldAgreed struct {
	net.Conn
	until chan struct{}
}

func (c heldAgreed) Write(p []byte) (int, error) {
	if bytes.Equal(p, newFrame(frameAgreed, "")) {
		<-c.until
	}
	return c.Conn.Write(p)
}

// A founder that has moved may tell its old address, which its certificate no longer has.
func TestDetourChecksEitherAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTrioWithTLS(t, Limits{})
		time.Sleep(5 * second)
		s.nodes[2].Close()
		s.set(true, "host1", "host3")
		time.Sleep(5 * second)
		o := options(nil, 3, &recorder{})
		o.network, o.Self.Peer = end{s.links, "host3"}, "old-host"
		o.TLS = s.tls.peers(t, "moved", "host3")
		start(t, o)
		time.Sleep(20 * second)
		s.set(true, "host1", "host2") // breaks a detour that was made before the peer told it
		time.Sleep(20 * second)
		s.set(false, "host1", "host2")
		time.Sleep(20 * second)
		if via, connected := s.via(); !connected || via != 2 {
			t.Errorf("no detour: %+v", s.nodes[0].peer(3).status())
		}
	})
}

// Nothing runs at the old address any more. The refusal at the new one says what is wrong.
func TestRefusalAtSecondAddressIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		a := start(t, options(network, 1, &recorder{}))
		b := start(t, options(network, 2, &recorder{}))
		time.Sleep(5 * second)
		moved := movedTo("new-host", options(network, 2, &recorder{}))
		moved.Cluster++
		a.SetPeers([]wire.Node{moved.Self})
		b.Close()
		start(t, moved)
		time.Sleep(5 * second)
		if p := a.peer(2).status(); !strings.Contains(p.Problem, "belongs to cluster") {
			t.Errorf("%+v", p)
		}
	})
}

// Two nodes have exchanged their addresses, so each dials itself. Neither has a twin, and nobody
// rejects them.
func TestNodeDialsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, log := newPipes(), &logLines{}
		o := movedTo("host2", options(network, 1, &recorder{}))
		o.Logger = log.logger()
		a := start(t, o)
		start(t, movedTo("host1", options(network, 2, &recorder{})))
		time.Sleep(5 * second)
		p := a.peer(2).status()
		if !p.RefusedAt.IsZero() || !strings.Contains(p.Problem, "it is the one of n1") ||
			strings.Contains(log.text(), "same id") {
			t.Errorf("%+v: %s", p, log.text())
		}
		start(t, options(network, 3, &recorder{}))
		time.Sleep(5 * second)
		mustReach(t, a, 2, "host1")
	})
}

// Each node finds itself at one listed address, and the wrong peer at the other.
func TestAddressesAreRotated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newPipes()
		a := start(t, movedTo("host2", options(network, 1, &recorder{})))
		a.Suggest(3, "outdated")
		start(t, movedTo("host3", options(network, 2, &recorder{})))
		start(t, movedTo("host1", options(network, 3, &recorder{})))
		time.Sleep(10 * second)
		mustReach(t, a, 2, "host3")
		mustReach(t, a, 3, "host1")
	})
}
