package transport

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
	"go.etcd.io/raft/v3/raftpb"
)

func heartbeat() wire.Message {
	return wire.Message{Raft: &wire.Raft{
		Shard: 1, Msg: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum()},
	}}
}

// heartbeatCounter is a recorder that counts heartbeats.
func heartbeatCounter(heard *atomic.Int32) *recorder {
	return &recorder{receive: func(_ kv.NodeID, msgs []wire.Message) {
		for i := range msgs {
			if isHeartbeat(&msgs[i]) {
				heard.Add(1)
			}
		}
	}}
}

// slowConn carries a megabyte a second.
type slowConn struct{ net.Conn }

func (s slowConn) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * time.Microsecond)
	return s.Conn.Write(p)
}

// heartbeatPair is two nodes on a slow link. Only the first one dials.
type heartbeatPair struct {
	network *pipes
	first   *Transport
	heard   atomic.Int32
	// dialled has the connections of the first.
	dialled chan net.Conn
}

func newHeartbeatPair(t *testing.T) *heartbeatPair {
	p := &heartbeatPair{network: newPipes(), dialled: make(chan net.Conn, 100)}
	p.network.wrapDialer = func(c net.Conn) net.Conn {
		p.dialled <- c
		return slowConn{c}
	}
	o := options(p.network, 2, heartbeatCounter(&p.heard))
	o.network = inboundOnly{p.network}
	start(t, o)
	o = options(p.network, 1, &recorder{})
	o.Peers = o.Peers[:2]
	p.first = start(t, o)
	time.Sleep(second)
	return p
}

// beat sends a heartbeat among other messages, and checks that it arrives within 10 ms.
func (p *heartbeatPair) beat(t *testing.T) {
	t.Helper()
	before := p.heard.Load()
	if dropped := p.first.Send(2, request(1, 8), heartbeat(), request(2, 8)); dropped > 0 {
		t.Errorf("%d messages are dropped", dropped)
	}
	if time.Sleep(10 * time.Millisecond); p.heard.Load() != before+1 {
		t.Errorf("%d heartbeats have arrived, not 1", p.heard.Load()-before)
	}
}

func TestHeartbeatsPassLargeMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newHeartbeatPair(t)
		if len(p.dialled) != 1 {
			t.Errorf("%d connections before the first heartbeat", len(p.dialled))
		}
		p.beat(t)
		p.first.Send(2, request(3, 2<<20))
		for range 10 {
			time.Sleep(100 * time.Millisecond)
			p.beat(t)
		}
		time.Sleep(2 * second)
	})
}

func TestHeartbeatsGoOnWithoutTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newHeartbeatPair(t)
		<-p.dialled
		p.beat(t)
		(<-p.dialled).Close()
		synctest.Wait()
		p.beat(t)
		if time.Sleep(second); len(p.dialled) != 1 {
			t.Errorf("%d connections replace the broken one", len(p.dialled))
		}
		p.beat(t)
	})
}

func TestHeartbeatsEndWithConnectionForMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newHeartbeatPair(t)
		p.beat(t)
		p.network.setWrapDialer(func(c net.Conn) net.Conn {
			return &faultyConn{Conn: c, act: cutOff}
		})
		(<-p.dialled).Close()
		time.Sleep(second)
		if dropped := p.first.Send(2, heartbeat()); dropped != 1 {
			t.Error("a heartbeat goes to a node that gets no entries")
		}
	})
}
