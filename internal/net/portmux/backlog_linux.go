package portmux

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// backlog returns the length of the accept queue, or 0 if it is unknown. Closing the
// listener drops these connections with what their clients have sent.
func backlog(listener net.Listener) int {
	if plain, ok := listener.(plainListener); ok {
		listener = plain.Listener
	}
	if shared, ok := listener.(*sharedListener); ok {
		listener = shared.Listener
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
			waiting = int(info.Unacked) // on a listening socket, the accept queue's length
		}
	})
	return waiting
}
