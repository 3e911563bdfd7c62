package transport

import (
	"net"

	"golang.org/x/sys/unix"
)

// countPackets returns how many packets with data a TCP connection has sent, and how many of them
// were lost. Both are 0 if that is unknown.
func countPackets(socket net.Conn) (sent, lost int64) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return 0, 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0, 0
	}
	_ = raw.Control(func(fd uintptr) { // it fails if the connection is closed
		if i, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			// A packet that has arrived twice was only late.
			sent, lost = int64(i.Data_segs_out), int64(i.Total_retrans)-int64(i.Dsack_dups)
		}
	})
	return sent, lost
}
