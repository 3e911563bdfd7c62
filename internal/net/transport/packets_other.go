//go:build !linux

package transport

import "net"

// countPackets knows nothing on this system.
func countPackets(net.Conn) (sent, lost int64) { return 0, 0 }
