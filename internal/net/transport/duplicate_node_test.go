package transport

import (
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// The second process has the same name, directory and address as the first, as on a cloned machine.
func TestCopyIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, here := newPipes(), &recorder{}
		start(t, options(network, 1, here))
		first := start(t, options(network, 2, &recorder{}))
		time.Sleep(5 * second)
		o := options(network, 2, &recorder{})
		o.Listen, o.Self.Process = "clone", 1
		clone := start(t, o)
		for id := range uint64(10) {
			time.Sleep(second)
			first.Send(1, request(id, 8))
			clone.Send(1, request(100+id, 8))
		}
		synctest.Wait()
		if got := here.gotIDs(); !slices.Equal(got, numbers(0, 10)) {
			t.Errorf("it has got %v", got)
		}
		if p := clone.peer(1).status(); !p.RefusedAsCopy || p.Counters.Connects > 0 {
			t.Errorf("the copy has %+v", p)
		}
	})
}

// The machine of the first process loses power, and so closes no connection.
func TestNextProcessFollowsSilentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, mute := newPipes(), make(chan struct{})
		o := options(network, 1, &recorder{})
		o.network = inboundOnly{network}
		start(t, o)
		old := newPipes() // whose later connections stay silent too
		old.listeners["host1"] = network.listeners["host1"]
		old.setWrapDialer(func(c net.Conn) net.Conn { return silentConn{c, mute} })
		start(t, options(old, 2, &recorder{}))
		time.Sleep(5 * second)
		close(mute)
		o = movedTo("new-host", options(network, 2, &recorder{}))
		o.Self.Process = 1
		next := start(t, o)
		time.Sleep(second)
		if p := next.peer(1).status(); !p.RefusedAsCopy {
			t.Errorf("while the first may run: %+v", p)
		}
		time.Sleep(5 * second / 2)
		synctest.Wait()
		if p := next.peer(1).status(); !p.Connected || p.RefusedAsCopy {
			t.Errorf("after the first has been silent: %+v", p)
		}
	})
}

func TestSecondProcessIsToldWhy(t *testing.T) {
	for why, change := range map[string]func(*wire.Node){
		"n4 is the same node as n2, which runs": func(n *wire.Node) { n.Name = "n4" },
		"the name n2 is taken":                  func(n *wire.Node) { n.Incarnation++ },
	} {
		synctest.Test(t, func(t *testing.T) {
			network := newPipes()
			start(t, options(network, 1, &recorder{}))
			start(t, options(network, 2, &recorder{}))
			time.Sleep(5 * second)
			o := movedTo("new-host", options(network, 2, &recorder{}))
			change(&o.Self)
			other := start(t, o)
			time.Sleep(5 * second)
			if got := problem(other, 1); !strings.Contains(got, why) {
				t.Errorf("%q, want %q", got, why)
			}
		})
	}
}
