package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

const (
	// patience only has to catch a hang.
	patience       = 90 * time.Second
	pollInterval   = 200 * time.Millisecond
	transcriptName = "commands.log"
)

// shell runs commands in a directory. Its first failure ends ctx, and from then on it runs and
// awaits nothing. So a procedure reads like its guide, without a check after each line.
type shell struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	dir    string
	// program is the installed miruvor, and env returns the variables for its commands.
	program    string
	env        func() []string
	transcript *log.Logger
}

func (s *shell) failf(format string, args ...any) { s.cancel(fmt.Errorf(format, args...)) }

// must fails if there is an error. It reports whether nothing has failed so far.
func (s *shell) must(err error) bool {
	if err != nil {
		s.cancel(err)
	}
	return s.ctx.Err() == nil
}

func (s *shell) path(name string) string { return filepath.Join(s.dir, name) }

// try runs miruvor with the words of a line, which may end in "> FILE". It returns what the
// operator sees.
func (s *shell) try(line string) (string, error) {
	if err := s.ctx.Err(); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	args, file, redirected := strings.Cut(line, " > ")
	var seen, saved processes.Output
	cmd := exec.CommandContext(ctx, s.program, strings.Fields(args)...)
	cmd.Dir, cmd.Env = s.dir, append(s.env(), "TMPDIR="+s.dir)
	cmd.Stderr = io.MultiWriter(&seen, s.transcript.Writer())
	cmd.Stdout = cmd.Stderr
	if redirected {
		cmd.Stdout = &saved
	}
	s.transcript.Print("$ miruvor ", line)
	if err := cmd.Run(); err != nil {
		return seen.String(), fmt.Errorf("miruvor %s: %w\n%v", line, err, &seen)
	}
	if redirected {
		return seen.String(), os.WriteFile(s.path(file), []byte(saved.String()), 0o600)
	}
	return seen.String(), nil
}

// run runs a command that has to succeed.
func (s *shell) run(format string, args ...any) string {
	out, err := s.try(fmt.Sprintf(format, args...))
	s.must(err)
	return out
}

// refuses runs a command that has to refuse.
func (s *shell) refuses(format string, args ...any) string {
	line := fmt.Sprintf(format, args...)
	out, err := s.try(line)
	if !isRefusal(out, err) {
		s.failf("miruvor %s has not refused (%v):\n%s", line, err, out)
	}
	return out
}

// isRefusal tells a refusal from a success, a crash, a hang and a line with a wrong word.
func isRefusal(out string, err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.Exited() && strings.Contains(out, "miruvor: ") &&
		!strings.Contains(out, "panic: ") && !strings.Contains(out, "unknown flag")
}

// says fails unless a command's output has these words, however they are spaced.
func (s *shell) says(out, words string) {
	if !hasWords(out, words) {
		s.failf("the command does not say %q:\n%s", words, out)
	}
}

func hasWords(out, words string) bool {
	return strings.Contains(strings.Join(strings.Fields(out), " "), words)
}

// await repeats f until it succeeds.
func (s *shell) await(what string, f func(context.Context) error) {
	for begin := time.Now(); s.ctx.Err() == nil; time.Sleep(pollInterval) {
		ctx, cancel := context.WithTimeout(s.ctx, patience)
		err := f(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Since(begin) > patience {
			s.failf("waiting for %s: %w", what, err)
		}
	}
}

// cutShort returns the name of a copy of a file that lacks its end.
func (s *shell) cutShort(file string) string {
	data, err := os.ReadFile(s.path(file))
	s.must(err)
	s.must(os.WriteFile(s.path("cut-"+file), data[:len(data)*9/10], 0o600))
	return "cut-" + file
}
