package term

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// echo is the time in which a second signal counts as the first: a signal to a process
// and to its group arrives twice.
const echo = 300 * time.Millisecond

// exitAtOnce ends the process, with the reason if that can be written.
func exitAtOnce() {
	said := make(chan struct{})
	go func() {
		fmt.Fprintln(os.Stderr, "miruvor: a second signal, stopping at once")
		close(said)
	}()
	select {
	case <-said:
	case <-time.After(echo):
	}
	os.Exit(ExitInterrupted)
}

// UntilSignal returns a context that the first SIGINT or SIGTERM ends, with
// errInterrupted as its cause. The second signal ends the process at once. stop
// restores the default handling.
func UntilSignal(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	done := make(chan struct{})
	go func() {
		var first time.Time
		for {
			select {
			case <-signals:
			case <-done:
				return
			}
			switch {
			case first.IsZero():
				first = time.Now()
				cancel(ErrInterrupted)
			case time.Since(first) > echo:
				exitAtOnce()
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		cancel(nil)
	}
}
