//go:build !unix || solaris

package netaddr

import "syscall"

// setReusePort does nothing: the system has no such option.
func setReusePort(_, _ string, _ syscall.RawConn) error { return nil }
