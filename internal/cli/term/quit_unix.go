//go:build unix

package term

import (
	"bytes"
	"context"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// UntilQuit returns a context that q, Ctrl-C or Ctrl-D ends with ErrInterrupted, if in and out are
// a terminal. That is in raw mode until the caller calls restore.
func UntilQuit(
	ctx context.Context, in io.Reader, out io.Writer,
) (_ context.Context, restore func()) {
	file, ok := in.(*os.File)
	if !ok || !IsTerminal(out) || isInBackground(file) {
		return ctx, func() {}
	}
	before, err := term.MakeRaw(int(file.Fd()))
	if err != nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var reading sync.WaitGroup
	reading.Go(func() {
		awaitQuit(ctx, file)
		cancel(ErrInterrupted)
	})
	return ctx, func() {
		cancel(nil)
		reading.Wait()
		_ = term.Restore(int(file.Fd()), before) // the terminal may be gone
	}
}

// isInBackground reports whether changing the terminal would stop this process, as under timeout.
func isInBackground(terminal *os.File) bool {
	foreground, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	own, _ := unix.Getpgid(0)
	return err == nil && foreground != own
}

// awaitQuit polls, because a blocked read would outlast ctx and take a key from miruvor shell.
func awaitQuit(ctx context.Context, terminal *os.File) {
	const pollMillis = 100
	for key := []byte{0}; ctx.Err() == nil; {
		fds := []unix.PollFd{{Fd: int32(terminal.Fd()), Events: unix.POLLIN}}
		if ready, _ := unix.Poll(fds, pollMillis); ready <= 0 {
			continue
		}
		if _, err := terminal.Read(key); err != nil || bytes.ContainsAny(key, "qQ\x03\x04") {
			return
		}
	}
}
