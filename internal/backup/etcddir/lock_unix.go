//go:build unix && !solaris && !aix

package etcddir

import (
	"errors"
	"os"
	"syscall"
)

// tryLock takes bbolt's lock for readers until the file is closed. It reports false if a writer has
// the lock.
func tryLock(file *os.File) bool {
	err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	return !errors.Is(err, syscall.EWOULDBLOCK)
}
