//go:build unix && !solaris && !aix

package tempfile

import (
	"errors"
	"os"
	"syscall"
)

// lockFile locks a file or directory until it is closed. If another process holds the
// lock, it waits, or returns false. It also returns false if the file system has no
// locks.
func lockFile(file *os.File, wait bool) bool {
	how := syscall.LOCK_EX
	if !wait {
		how |= syscall.LOCK_NB
	}
	for {
		err := syscall.Flock(int(file.Fd()), how)
		if !errors.Is(err, syscall.EINTR) {
			return err == nil
		}
	}
}
