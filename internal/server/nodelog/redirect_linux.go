package nodelog

import (
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// pollInterval is the time between two checks whether somebody reads standard error.
	pollInterval = 500 * time.Millisecond
	// stalledPollsMax is the number of checks without progress after which it counts as unread.
	stalledPollsMax = 4
)

// redirect sends standard error to os.DevNull while nobody reads it. The Go runtime
// writes the text of a panic there with all goroutines stopped, and would wait forever.
type redirect struct {
	// stderr is a copy of the descriptor of standard error.
	stderr *os.File
	// pending is the ioctl request for the number of unread bytes.
	pending uint
	// stalledPolls counts the checks without progress. before is the number of pending bytes at
	// the previous check.
	stalledPolls, before int
	redirected           bool
}

// newRedirect returns what to write to instead of w.
func newRedirect(w io.Writer) io.Writer {
	if file, ok := w.(*os.File); !ok || file != os.Stderr {
		return w
	}
	info, err := os.Stderr.Stat()
	if err != nil || info.Mode().IsRegular() {
		return w
	}
	fd, err := unix.FcntlInt(uintptr(unix.Stderr), unix.F_DUPFD_CLOEXEC, unix.Stderr+1)
	if err != nil {
		return w
	}
	d := &redirect{stderr: os.NewFile(uintptr(fd), os.Stderr.Name()), pending: unix.TIOCOUTQ}
	if info.Mode()&os.ModeNamedPipe != 0 {
		d.pending = unix.TIOCINQ
	}
	go d.watch()
	return d.stderr
}

// watch starts and ends the redirection, as long as the process runs.
func (d *redirect) watch() {
	fd := int(d.stderr.Fd())
	for range time.Tick(pollInterval) {
		pending, err := unix.IoctlGetInt(fd, d.pending)
		if err == nil && pending > 0 && pending >= d.before {
			d.stalledPolls++
		} else {
			d.stalledPolls = 0
		}
		d.before = pending
		switch stalled := d.stalledPolls >= stalledPollsMax; {
		case stalled && !d.redirected:
			d.redirected = d.toDevNull()
		case !stalled && d.redirected:
			d.redirected = unix.Dup3(fd, unix.Stderr, 0) != nil
		}
	}
}

// toDevNull redirects standard error to os.DevNull, and reports whether that worked.
func (d *redirect) toDevNull() bool {
	nowhere, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	defer nowhere.Close()
	return unix.Dup3(int(nowhere.Fd()), unix.Stderr, 0) == nil
}
