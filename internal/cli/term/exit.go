package term

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
)

// The exit codes, as documented in rootText's exitText.
const (
	ExitOK          = 0
	ExitError       = 1
	ExitUsage       = 2
	ExitNo          = 3
	ExitInterrupted = 130
	// ExitUnread is the exit code that shells report for a process that wrote to a
	// closed pipe.
	ExitUnread = 141
)

// UsageError is an error in a command line or a configuration.
type UsageError struct{ error }

func (e UsageError) Unwrap() error { return e.error }

func Usagef(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// NoError is a clear "no" of the store: no such key or lease, or a condition
// that does not hold.
type NoError struct{ error }

func Nof(format string, args ...any) error { return NoError{fmt.Errorf(format, args...)} }

// ErrInterrupted ends a command by a signal.
var ErrInterrupted = errors.New("interrupted")

// ErrUnread ends a command whose output nobody reads any more, without a message: this
// is the normal end of "miruvor watch | head".
var ErrUnread = errors.New("nobody reads the answers")

// ErrReported marks an error that is in the log already.
var ErrReported = errors.New("see the log")

// ExitCode returns the exit code for err.
func ExitCode(err error) int {
	var usage UsageError
	var no NoError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &usage):
		return ExitUsage
	case errors.As(err, &no):
		return ExitNo
	case errors.Is(err, ErrInterrupted):
		return ExitInterrupted
	case errors.Is(err, ErrUnread):
		return ExitUnread
	}
	return ExitError
}

// Report prints err, with a line for each joined error.
func Report(w io.Writer, err error) {
	if errors.Is(err, ErrUnread) || errors.Is(err, ErrReported) {
		return
	}
	last := ""
	for _, problem := range Problems(err) {
		// Closing a file fails for the same reason as writing it.
		if text := OneLine(problem); text != last {
			fmt.Fprintf(w, "miruvor: %s\n", text)
			last = text
		}
	}
}

// Problems splits joined errors.
func Problems(err error) []error {
	if err == nil {
		return nil
	}
	var usage UsageError
	if errors.As(err, &usage) {
		err = usage.error
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok || !strings.Contains(err.Error(), "\n") {
		return []error{err}
	}
	var list []error
	for _, one := range joined.Unwrap() {
		list = append(list, Problems(one)...)
	}
	return list
}

// ofGRPC matches the prefix of gRPC's errors.
var ofGRPC = lazy.Regexp(`rpc error: code = \w+ desc = `)

// OneLine returns the text of err in one line, without the words that begin every
// refusal: the context shows that the request is refused.
func OneLine(err error) string {
	text := ofGRPC().ReplaceAllString(err.Error(), "")
	if errors.Is(err, kv.ErrInvalid) {
		text = strings.ReplaceAll(text, kv.ErrInvalid.Error()+": ", "")
	}
	switch {
	case errors.Is(err, httpclient.ErrUnreachable) && errors.Is(err, syscall.ECONNREFUSED):
		text += "; is the node running? --endpoints or " + EndpointsEnv + " names others"
	case text == kv.ErrTimeout.Error():
		text += "; see miruvor status"
	}
	var lines []string
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' }) {
		// An iterator fails to close for the same reason as to read, and advice may follow.
		if last := len(lines) - 1; last >= 0 && strings.HasPrefix(line, lines[last]+";") {
			lines = lines[:last]
		}
		lines = append(lines, line)
	}
	return strings.Join(slices.Compact(lines), "; ")
}

// Ended replaces err by ErrInterrupted if an interrupt has ended ctx.
func Ended(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), ErrInterrupted) {
		return ErrInterrupted
	}
	return err
}

// rewordedError is an error with another text.
type rewordedError struct {
	error
	text string
}

func (e rewordedError) Error() string { return e.text }

func (e rewordedError) Unwrap() error { return e.error }

// Reword returns an error that wraps err, and has another text.
func Reword(err error, text string) error { return rewordedError{err, text} }

// Usage marks err as an error of the command line or the configuration.
func Usage(err error) error { return UsageError{err} }
