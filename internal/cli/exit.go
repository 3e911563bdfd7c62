package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

// The exit codes, as documented in rootText's exitText.
const (
	exitOK          = 0
	exitError       = 1
	exitUsage       = 2
	exitNo          = 3
	exitInterrupted = 130
	// exitUnread is the exit code that shells report for a process that wrote to a
	// closed pipe.
	exitUnread = 141
)

// usageError is an error in a command line or a configuration.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// noError is a clear "no" of the store: no such key or lease, or a condition
// that does not hold.
type noError struct{ error }

func nof(format string, args ...any) error { return noError{fmt.Errorf(format, args...)} }

// errInterrupted ends a command by a signal.
var errInterrupted = errors.New("interrupted")

// errUnread ends a command whose output nobody reads any more, without a message: this
// is the normal end of "miruvor watch | head".
var errUnread = errors.New("nobody reads the answers")

// exitCode returns the exit code for err.
func exitCode(err error) int {
	var usage usageError
	var no noError
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &usage):
		return exitUsage
	case errors.As(err, &no):
		return exitNo
	case errors.Is(err, errInterrupted):
		return exitInterrupted
	case errors.Is(err, errUnread):
		return exitUnread
	}
	return exitError
}

// report prints err, with a line for each joined error.
func report(w io.Writer, err error) {
	if errors.Is(err, errUnread) {
		return
	}
	last := ""
	for _, problem := range problems(err) {
		// Closing a file fails for the same reason as writing it.
		if text := oneLine(problem); text != last {
			fmt.Fprintf(w, "miruvor: %s\n", text)
			last = text
		}
	}
}

// problems splits joined errors.
func problems(err error) []error {
	if err == nil {
		return nil
	}
	var usage usageError
	if errors.As(err, &usage) {
		err = usage.error
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok || !strings.Contains(err.Error(), "\n") {
		return []error{err}
	}
	var list []error
	for _, one := range joined.Unwrap() {
		list = append(list, problems(one)...)
	}
	return list
}

// ofGRPC matches the prefix of gRPC's errors.
var ofGRPC = regexp.MustCompile(`rpc error: code = \w+ desc = `)

// oneLine returns the text of err in one line, without the words that begin every
// refusal: the context shows that the request is refused.
func oneLine(err error) string {
	text := ofGRPC.ReplaceAllString(err.Error(), "")
	if errors.Is(err, kv.ErrInvalid) {
		text = strings.ReplaceAll(text, kv.ErrInvalid.Error()+": ", "")
	}
	switch {
	case errors.Is(err, httpclient.ErrUnreachable) && errors.Is(err, syscall.ECONNREFUSED):
		text += "; is the node running? --endpoints or " + endpointsEnv + " names others"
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

// ended replaces err by errInterrupted if an interrupt has ended ctx.
func ended(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errInterrupted) {
		return errInterrupted
	}
	return err
}
