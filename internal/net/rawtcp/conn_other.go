//go:build !linux || race

package rawtcp

import "net"

// Wrap returns c.
func Wrap(c net.Conn) net.Conn { return c }
