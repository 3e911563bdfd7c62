package ctl

import (
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// spanFlags name a span of revisions: by an argument, or by --since and --until.
type spanFlags struct{ since, until bound }

// bound is a flag for a time or a revision.
type bound struct {
	term.At
	revision int64
}

// unixSince is the time from which on a number may be meant as Unix time.
var unixSince = time.Date(2020, time.January, 1, 0, 0, 0, 0, time.UTC)

// Set implements pflag.Value. A number is a revision, unless it is a Unix time of the last years.
func (b *bound) Set(text string) error {
	var at term.At
	notTime := at.Set(text)
	isRecent := notTime == nil && at.Time.After(unixSince) && time.Until(at.Time) < 24*time.Hour
	if revision, err := strconv.ParseInt(text, 10, 64); err == nil && revision > 0 && !isRecent {
		*b = bound{revision: revision}
		return nil
	}
	*b = bound{At: at}
	return notTime
}

func (s *spanFlags) add(cmd *cobra.Command) {
	cmd.Flags().Var(&s.since, "since",
		"the span begins at this time or revision, such as\n'10 minutes ago' or '2026-05-17 14:30'")
	cmd.Flags().Var(&s.until, "until", "the span ends with this time or revision, else now")
}

// parse takes the span from the first argument, unless there is --since. It returns the others.
func (s *spanFlags) parse(cmd *cobra.Command, args []string) (rest []string, err error) {
	flags := cmd.Flags()
	if flags.Changed("since") {
		return args, nil
	}
	first, last, isSpan := strings.Cut(args[0], "..")
	if s.since.revision, err = parseRevision(first); err != nil {
		return nil, term.Usagef("%v, or a span such as 7..12 or 7..; a time needs --since", err)
	}
	switch {
	case last != "" && flags.Changed("until"):
		err = term.Usagef("%s has an end, so leave out --until", args[0])
	case last != "":
		s.until.revision, err = parseRevision(last)
	case !isSpan && !flags.Changed("until"):
		s.until.revision = s.since.revision
	}
	return args[1:], err
}

// resolve returns the span as inspect.UndoRequest has it.
func (s *spanFlags) resolve(
	cmd *cobra.Command, r *Remote, keys kv.Range,
) (first, last kv.Revision, _ error) {
	for _, b := range []*bound{&s.since, &s.until} {
		if err := r.resolve(cmd, keys, &b.At, &b.revision); err != nil {
			return 0, 0, err
		}
	}
	if first, last = kv.Revision(s.since.revision), kv.Revision(s.until.revision); s.since.Given() {
		first++ // that revision was written before
	}
	switch {
	case last == 0:
		return first, kv.RevisionMax, nil
	case last == first:
		return first, 0, nil
	case last < first:
		return 0, 0, term.Usagef("the span is empty: it begins with revision %d, and ends with %d",
			int64(first), int64(last))
	}
	return first, last, nil
}

func (s *spanFlags) isGivenByTime() bool { return s.since.Given() || s.until.Given() }
