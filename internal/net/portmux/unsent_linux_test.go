package portmux

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestUnsentBytes: the system keeps little of what a client does not read.
func TestUnsentBytes(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := New(listener, ConnsMax(0, 0))
	go func() { _ = m.Serve() }()
	defer func() { _ = m.Close() }()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	say(client, "GET / HTTP/1.1\r\n\r\n")
	conn, err := m.HTTP1().Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.ReadFull(client, fill(t, conn)); err != nil { // so the system grows its buffers
		t.Fatal(err)
	}
	fill(t, conn)
	raw, err := conn.(*muxConn).NetConn().(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var queued int
	if err := raw.Control(func(fd uintptr) {
		queued, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
	}); err != nil {
		t.Fatal(err)
	}
	if err != nil || queued > 4*unsentBytesMax {
		t.Errorf("%d bytes wait for a client that does not read, %v", queued, err)
	}
}

// fill writes until the client's side is full. It returns room for what it has written.
func fill(t *testing.T, conn net.Conn) []byte {
	t.Helper()
	part := make([]byte, 16<<10)
	for n := 0; ; {
		if err := conn.SetWriteDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		written, err := conn.Write(part)
		n += written
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return make([]byte, n)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
