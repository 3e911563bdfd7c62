//go:build unix && !solaris

package netaddr

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

func setReusePort(_, _ string, conn syscall.RawConn) error {
	var setErr error
	err := conn.Control(func(fd uintptr) {
		setErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
	})
	return errors.Join(err, setErr)
}
