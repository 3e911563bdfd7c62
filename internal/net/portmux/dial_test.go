package portmux

import (
	"errors"
	"net"
	"runtime"
	"testing"
	"time"
)

// dialPipe returns both ends of a connection of DialHTTP1.
func dialPipe(t *testing.T, m *Mux) (near, far net.Conn) {
	t.Helper()
	accepted := make(chan net.Conn, 1)
	go func() {
		conn, _ := m.HTTP1().Accept()
		accepted <- conn
	}()
	near, err := m.DialHTTP1(nil)
	if err != nil {
		t.Fatal(err)
	}
	return near, <-accepted
}

func TestDialedConnectionsCount(t *testing.T) {
	m := New(newPipes(), 2)
	near, far := dialPipe(t, m)
	_ = m.Close()
	for i, end := range []net.Conn{far, far, near} {
		if _, err := m.DialHTTP1(nil); !errors.Is(err, errTooMany) {
			t.Errorf("at half of the limit, step %d: %v", i, err)
		}
		_ = end.Close()
	}
	if _, err := m.DialHTTP1(nil); !errors.Is(err, net.ErrClosed) || m.conns != 0 {
		t.Errorf("with room, after Close: %v, %d connections", err, m.conns)
	}
}

func TestDialedConnectionsLeaveNoTimers(t *testing.T) {
	const count, bytesMax = 10_000, 200
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	m, before := New(newPipes(), 2), heap()
	for range count {
		near, far := dialPipe(t, m)
		_ = far.SetDeadline(time.Now().Add(time.Hour))
		_, _ = near.Close(), far.Close()
	}
	if kept := (heap() - before) / count; kept > bytesMax {
		t.Errorf("a closed connection keeps %d bytes", kept)
	}
}
