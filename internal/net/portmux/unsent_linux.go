package portmux

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytesMax limits the unsent data in a socket's kernel buffer, not counting data in
// flight. The default is up to 4 MiB, charged to the container but not to the process, so
// a thousand stalled clients could get it OOM-killed.
const unsentBytesMax = 64 << 10

// LimitUnsent applies unsentBytesMax to a connection where the OS supports it. It has no
// effect on a listener: by default Go's listeners use MPTCP, and accepted sockets don't
// inherit the option.
func LimitUnsent(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(
			int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax)
	})
}
