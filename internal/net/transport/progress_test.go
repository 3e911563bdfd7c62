package transport

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// tricklingConn reads 10 KiB a second.
type tricklingConn struct{ net.Conn }

func (c tricklingConn) Read(p []byte) (int, error) {
	<-time.After(second / 10)
	return c.Conn.Read(p[:min(len(p), 1<<10)])
}

func TestConnectionLastsWhileThePeerReceives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, far := newPipes(), &recorder{}
		network.wrapListener = func(c net.Conn) net.Conn { return tricklingConn{c} }
		start(t, options(network, 2, far))
		sender := start(t, options(network, 1, &recorder{}))
		time.Sleep(2 * second)
		sender.Send(2, request(1, 2*writeStepBytes))
		time.Sleep(time.Minute)
		connects := sender.peer(2).counters.connects.Load()
		if got := far.gotIDs(); !slices.Equal(got, numbers(1, 1)) || connects != 1 {
			t.Errorf("%v arrived, on %d connections", got, connects)
		}
	})
}
