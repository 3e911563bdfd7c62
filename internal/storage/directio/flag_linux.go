package directio

import (
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const directFlag = syscall.O_DIRECT

// ReadDirectly makes the reads of a file bypass the page cache, if its file system can do that.
// They must then be aligned like writes, and fail with syscall.EINVAL if its blocks are larger.
func ReadDirectly(f vfs.File) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_, _, _ = syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETFL, directFlag)
	}
}
