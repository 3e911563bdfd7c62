package transport

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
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
			if isUrgent(&msgs[i]) {
				heard.Add(1)
			}
		}
	}}
}

// heartbeatPair is two nodes on a link that carries a megabyte a second. Only the first one dials.
type heartbeatPair struct {
	first *Transport
	// dropsLarge makes the next large write take two seconds.
	dropsLarge atomic.Bool
	// buffers makes writes return at once.
	buffers atomic.Bool
	// dialled has the connections of the first.
	dialled chan net.Conn
	// beat sends a heartbeat among other messages, and reports whether it arrives within 10 ms.
	beat func() bool
}

func (p *heartbeatPair) mustBeat(t *testing.T, times int) {
	t.Helper()
	for i := range times {
		if !p.beat() {
			t.Errorf("heartbeat %d does not arrive", i)
		}
	}
}

// withHeartbeatPair runs a test in a synctest bubble.
func withHeartbeatPair(t *testing.T, test func(*testing.T, *heartbeatPair)) {
	synctest.Test(t, func(t *testing.T) {
		p, network := &heartbeatPair{dialled: make(chan net.Conn, 100)}, newPipes()
		carry := func(c net.Conn, data []byte) (int, error) {
			time.Sleep(time.Duration(len(data)) * time.Microsecond)
			return c.Write(data)
		}
		network.wrapDialer = func(c net.Conn) net.Conn {
			p.dialled <- c
			buffer := make(chan []byte, 1000)
			go drip(t.Context(), &faultyConn{Conn: c, act: carry}, buffer)
			return &faultyConn{Conn: c, act: func(c net.Conn, data []byte) (int, error) {
				if p.buffers.Load() {
					buffer <- slices.Clone(data)
					return len(data), nil
				}
				if len(data) > 1200 && p.dropsLarge.CompareAndSwap(true, false) {
					time.Sleep(2 * second)
				}
				return carry(c, data)
			}}
		}
		var heard atomic.Int32
		o := options(network, 2, heartbeatCounter(&heard))
		o.network = inboundOnly{network}
		start(t, o)
		o = options(network, 1, &recorder{})
		o.Peers = o.Peers[:2]
		p.first = start(t, o)
		p.beat = func() bool {
			dropped := p.first.Send(2, request(1, 8), heartbeat(), request(2, 8))
			time.Sleep(10 * time.Millisecond)
			return heard.Swap(0) == 1 && dropped == 0
		}
		time.Sleep(second)
		test(t, p)
		time.Sleep(4 * second) // for the writes to end
	})
}

func TestHeartbeatsPassLargeMessage(t *testing.T) {
	withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
		if len(p.dialled) != 1 {
			t.Errorf("%d connections before the first heartbeat", len(p.dialled))
		}
		p.mustBeat(t, 1)
		p.first.Send(2, request(3, 2<<20))
		synctest.Wait()
		p.mustBeat(t, 100)
	})
}

func TestReadIndexAndStatusPassLargeMessage(t *testing.T) {
	index := heartbeat()
	index.Raft.Msg.Type = raftpb.MsgReadIndexResp.Enum()
	status := wire.Message{Response: &wire.Response{ID: 1}}
	status.Response.Status = &wire.StatusResponse{Data: []byte("{}")}
	users := wire.Message{Response: &wire.Response{ID: 2}}
	users.Response.Record = &kv.Record{Version: 1}
	for _, m := range []wire.Message{index, status, users} {
		withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
			p.mustBeat(t, 1)
			p.first.Send(2, request(3, 2<<20))
			synctest.Wait()
			before := p.first.peer(2).counters.messagesSent.Load()
			p.first.Send(2, m)
			<-time.After(10 * time.Millisecond)
			if p.first.peer(2).counters.messagesSent.Load() == before {
				t.Errorf("%+v waits", m)
			}
		})
	}
}

// drip writes what is buffered.
func drip(ctx context.Context, c net.Conn, buffer <-chan []byte) {
	for {
		select {
		case data := <-buffer:
			_, _ = c.Write(data) // the reader has the error
		case <-ctx.Done():
			return
		}
	}
}

func TestHeartbeatsPassBufferedMessage(t *testing.T) {
	withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
		p.mustBeat(t, 1)
		p.buffers.Store(true)
		p.first.Send(2, request(3, 2<<20))
		for range 30 { // until the first report of progress
			p.beat()
		}
		p.mustBeat(t, 100)
	})
}

func TestHeartbeatsGoOnWithoutTheirConnection(t *testing.T) {
	withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
		<-p.dialled
		p.mustBeat(t, 1)
		(<-p.dialled).Close()
		synctest.Wait()
		p.mustBeat(t, 100)
		if len(p.dialled) != 1 {
			t.Errorf("%d connections replace the broken one", len(p.dialled))
		}
	})
}

// Over a link that drops large packets, heartbeats would keep a leader that can't commit.
func TestHeartbeatsDoNotPassMessageThatIsStuck(t *testing.T) {
	withHeartbeatPair(t, func(t *testing.T, p *heartbeatPair) {
		p.mustBeat(t, 1)
		p.dropsLarge.Store(true)
		p.first.Send(2, request(3, 1<<20))
		synctest.Wait()
		p.mustBeat(t, 50)
		if p.beat() {
			t.Error("a heartbeat arrives after half a second")
		}
	})
}
