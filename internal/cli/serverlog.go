package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/server/nodelog"
)

// open redirects the standard error of cmd to a server log that never blocks: a slow or
// missing reader neither ends the process nor makes it wait. runRoot closes the log.
func (l *logOptions) open(cmd *cobra.Command) *nodelog.Log {
	signal.Ignore(syscall.SIGPIPE)
	l.least.Set(l.chosen())
	log := nodelog.New(cmd.ErrOrStderr(), l.handler)
	cmd.Root().SetErr(log)
	return log
}

// handler returns a handler that logs to w, from the chosen level on.
func (l *logOptions) handler(w io.Writer) slog.Handler {
	options := &slog.HandlerOptions{Level: &l.least}
	if l.format.value == "json" {
		return slog.NewJSONHandler(w, options)
	}
	return slog.NewTextHandler(w, options)
}

// tell prints text that is not essential: it does not wait forever for a reader.
func (l *logOptions) tell(w io.Writer, text string) {
	out := nodelog.New(w, l.handler)
	defer out.Close()
	fmt.Fprint(out, text)
}
