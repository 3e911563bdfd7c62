//go:build !race

package rawtcp

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// Wrap returns a connection that makes raw calls on the socket of c, or c unless it is of TCP.
func Wrap(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	socket, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	raw := &conn{
		TCPConn: tcp,
		in:      direction{name: "read", trap: syscall.SYS_READ, await: socket.Read},
		out:     direction{name: "write", trap: syscall.SYS_WRITE, await: socket.Write},
	}
	raw.in.try, raw.out.try = raw.in.call, raw.out.call
	return raw
}

type conn struct {
	*net.TCPConn
	in, out direction
}

// Read implements io.Reader.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.transfer(&c.in, b)
	if n == 0 && err == nil && len(b) > 0 {
		return 0, io.EOF
	}
	return n, err
}

// Write implements io.Writer.
func (c *conn) Write(b []byte) (int, error) { return c.transfer(&c.out, b) }

// transfer returns the errors of a net.TCPConn.
func (c *conn) transfer(d *direction, b []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rest, d.errno = b, 0
	err := d.await(d.try)
	n := len(b) - len(d.rest)
	d.rest = nil
	if failed, ok := err.(*net.OpError); ok {
		failed.Op = d.name
	} else if d.errno != 0 {
		err = &net.OpError{
			Op: d.name, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(),
			Err: os.NewSyscallError(d.name, d.errno),
		}
	}
	return n, err
}

// direction has the state of a read or a write, so that neither allocates a closure.
type direction struct {
	name string
	trap uintptr
	// await calls try each time that the socket may be ready, until try returns true.
	await func(try func(fd uintptr) bool) error
	try   func(fd uintptr) bool

	mu    sync.Mutex
	rest  []byte
	errno syscall.Errno
}

// call reads once, or writes all. It returns false if it has to wait for the socket.
func (d *direction) call(fd uintptr) bool {
	for len(d.rest) > 0 {
		n, _, errno := syscall.RawSyscall(
			d.trap, fd, uintptr(unsafe.Pointer(&d.rest[0])), uintptr(len(d.rest)))
		switch errno {
		case 0:
			if d.rest = d.rest[n:]; d.trap == syscall.SYS_READ {
				return true
			}
		case syscall.EINTR:
		case syscall.EAGAIN:
			return false
		default:
			d.errno = errno
			return true
		}
	}
	return true
}
