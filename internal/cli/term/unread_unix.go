//go:build unix

package term

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// WhenUnread calls gone once the reader of standard output, if w is that, has closed
// the pipe, even if nothing is written. It watches until the process ends.
func WhenUnread(w io.Writer, gone func()) {
	if w != os.Stdout {
		return
	}
	go func() {
		for {
			fds := []unix.PollFd{{Fd: int32(unix.Stdout)}}
			_, err := unix.Poll(fds, -1)
			switch {
			case errors.Is(err, unix.EINTR):
			case err == nil && fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0:
				gone()
				return
			default:
				return
			}
		}
	}()
}
