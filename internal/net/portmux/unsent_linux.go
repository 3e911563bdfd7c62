package portmux

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytesMax is how much the system keeps for a connection, beside what is on its way. By
// default that is up to 4 MiB, which counts as memory of the container, not of the process: a
// thousand clients that don't read would have it killed.
const unsentBytesMax = 64 << 10

// LimitUnsent applies unsentBytesMax to a connection, if the system can do that. It has no
// effect on a listener: by default Go's listeners speak MPTCP, and don't pass it on.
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
