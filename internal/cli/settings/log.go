package settings

import (
	"fmt"
	"io"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/server/nodelog"
)

// Open redirects the standard error of cmd to a server log that never blocks: a slow or
// missing reader neither ends the process nor makes it wait. runRoot closes the log.
func (l *LogOptions) Open(cmd *cobra.Command) *nodelog.Log {
	signal.Ignore(syscall.SIGPIPE)
	l.Least.Set(l.Chosen())
	log := nodelog.New(cmd.ErrOrStderr(), l.handler)
	cmd.Root().SetErr(log)
	return log
}

// handler returns a handler that logs to w, from the chosen level on.
func (l *LogOptions) handler(w io.Writer) slog.Handler {
	options := &slog.HandlerOptions{Level: &l.Least}
	if l.Format.Value == "json" {
		return slog.NewJSONHandler(w, options)
	}
	return slog.NewTextHandler(w, options)
}

// Tell prints text that is not essential: it does not wait forever for a reader.
func (l *LogOptions) Tell(w io.Writer, text string) {
	out := nodelog.New(w, l.handler)
	defer out.Close()
	fmt.Fprint(out, text)
}
