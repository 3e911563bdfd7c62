package transport

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// queueDelayMin is by how much a round trip grows at least when packets wait for a saturated link.
const queueDelayMin = 10 * time.Millisecond

// countPackets returns the packets of a TCP connection, none if they are unknown.
func countPackets(socket net.Conn) (p Packets) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return p
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return p
	}
	_ = raw.Control(func(fd uintptr) { // it fails if the connection is closed
		if i, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			// A packet that has arrived twice was only late.
			p.Sent, p.Lost = int64(i.Data_segs_out), int64(i.Total_retrans)-int64(i.Dsack_dups)
			// The kernel's round trips leave out the time for retransmissions.
			least := time.Duration(i.Min_rtt) * time.Microsecond
			p.Queued = time.Duration(i.Rtt)*time.Microsecond >= least+least/8+queueDelayMin
		}
	})
	return p
}
