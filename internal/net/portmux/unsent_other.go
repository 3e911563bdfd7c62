//go:build !linux

package portmux

import "net"

// LimitUnsent does nothing on this system.
func LimitUnsent(net.Conn) {}

func backlog(net.Listener) int { return 0 }
