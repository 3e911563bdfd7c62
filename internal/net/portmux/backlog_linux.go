package portmux

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// backlog returns how many connections wait to be accepted, 0 if that is unknown. When
// the listener is closed, their clients lose what they have sent.
func backlog(listener net.Listener) int {
	if plain, ok := listener.(plainListener); ok {
		listener = plain.Listener
	}
	socket, ok := listener.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}
	waiting := 0
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			waiting = int(info.Unacked) // its meaning for a socket that listens
		}
	})
	return waiting
}
