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

// heartbeatPair is two nodes on a link that carries a megabyte a second. Only the first one dials.
type heartbeatPair struct {
	network *pipes
	first   *Transport
	// dialled has the connections of the first.
	dialled chan net.Conn
	// beat sends a heartbeat among other messages, and checks that it arrives within 10 ms.
	beat func()
}

// withHeartbeatPair runs a test in a synctest bubble.
func withHeartbeatPair(t *testing.T, test func(*testing.T, *heartbeatPair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &heartbeatPair{network: newPipes(), dialled: make(chan net.Conn, 100)}
		p.network.wrapDialer = func(c net.Conn) net.Conn {
			p.dialled <- c
			return &faultyConn{Conn: c, act: func(c net.Conn, data []byte) (int, error) {
				time.Sleep(time.Duration(len(data)) * time.Microsecond)
				return c.Write(data)
			}}
		}
		var heard atomic.Int32
		o := options(p.network, 2, heartbeatCounter(&heard))
		o.network = inboundOnly{p.network}
		start(t, o)
		o = options(p.network, 1, &recorder{})
		o.Peers = o.Peers[:2]
		p.first = start(t, o)
		p.beat = func() {
			dropped := p.first.Send(2, request(1, 8), heartbeat(), request(2, 8))
			time.Sleep(10 * time.Millisecond)
			if arrived := heard.Swap(0); arrived != 1 || dropped > 0 {
				t.Errorf("%d heartbeats have arrived, %d messages are dropped", arrived, dropped)
			}
		}
		time.Sleep(second)
		test(t, p)
		time.Sleep(3 * second) // for the writes to end
	})
}

func TestHeartbeatsPassLargeMessage(t *testing.T) {
	withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
		if len(p.dialled) != 1 {
			t.Errorf("%d connections before the first heartbeat", len(p.dialled))
		}
		p.beat()
		p.first.Send(2, request(3, 2<<20))
		for range 100 {
			p.beat()
		}
	})
}

func TestHeartbeatsGoOnWithoutTheirConnection(t *testing.T) {
	withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
		<-p.dialled
		p.beat()
		(<-p.dialled).Close()
		synctest.Wait()
		for range 100 {
			p.beat()
		}
		if len(p.dialled) != 1 {
			t.Errorf("%d connections replace the broken one", len(p.dialled))
		}
	})
}

func TestHeartbeatsEndWithConnectionForMessages(t *testing.T) {
	withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
		p.beat()
		p.network.setWrapDialer(func(c net.Conn) net.Conn {
			return &faultyConn{Conn: c, act: cutOff}
		})
		(<-p.dialled).Close()
		synctest.Wait()
		if (<-p.dialled).SetDeadline(time.Time{}) == nil {
			t.Error("heartbeats still go to a node that gets no entries")
		}
	})
}
