package settings

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/server/etcdlog"
	"github.com/miruvor/miruvor/internal/server/nodelog"
)

// Log has the level and the format of a server's log.
type Log struct {
	// AsEtcd selects etcd's fields and formats.
	AsEtcd        bool
	level, format string
	current       slog.LevelVar
}

// AddFlags adds the flags, with a default level.
func (l *Log) AddFlags(cmd *cobra.Command, level string) {
	l.level, l.format = level, "text"
	f := flags{cmd: cmd}
	f.choice(&l.level, "log-level", "debug|info|warn|error",
		"log this level and above, to standard error")
	f.choice(&l.format, "log-format", "text|json", "format of the log")
}

// Open redirects the standard error of cmd to a log that never waits for its reader. Whoever runs
// the root command closes it.
func (l *Log) Open(cmd *cobra.Command) *nodelog.Log {
	l.Unmute()
	log := nodelog.New(cmd.ErrOrStderr(), l.handler)
	cmd.Root().SetErr(log)
	return log
}

// Fatal logs the error that ends a command, and returns it marked as reported.
func (l *Log) Fatal(cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	logger := slog.New(l.handler(cmd.ErrOrStderr()))
	for _, problem := range term.Problems(err) {
		logger.Log(cmd.Context(), etcdlog.LevelFatal, "the node can't run",
			"error", term.OneLine(problem))
	}
	return errors.Join(err, term.ErrReported)
}

// Mute leaves only errors in the log.
func (l *Log) Mute() { l.current.Set(slog.LevelError) }

// Unmute returns to the level of the flag, which slog can always parse.
func (l *Log) Unmute() { _ = l.current.UnmarshalText([]byte(l.level)) }

// IsJSON reports whether the format is JSON.
func (l *Log) IsJSON() bool { return l.format == "json" }

func (l *Log) handler(w io.Writer) slog.Handler {
	if l.AsEtcd {
		return etcdlog.NewHandler(w, &l.current, l.IsJSON())
	}
	options := &slog.HandlerOptions{Level: &l.current}
	if l.IsJSON() {
		return slog.NewJSONHandler(w, options)
	}
	return slog.NewTextHandler(w, options)
}

// Print prints text that is not essential: it does not wait forever for a reader.
func (l *Log) Print(w io.Writer, text string) {
	out := nodelog.New(w, l.handler)
	defer out.Close()
	fmt.Fprint(out, text)
}
