//go:build !linux

package transport

import "net"

// countPackets knows nothing on this system.
func countPackets(net.Conn) Packets { return Packets{} }
