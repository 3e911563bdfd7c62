package term

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/timeline"
)

// At is the flag --at, which names a revision by its time.
type At struct {
	text string
	Time time.Time
}

// AddAt adds the flag. what begins its usage.
func AddAt(cmd *cobra.Command, what string) *At {
	a := &At{}
	cmd.Flags().Var(a, "at", what+",\nsuch as '10 minutes ago' or '2026-05-17 14:30'")
	return a
}

// Set implements pflag.Value.
func (a *At) Set(text string) (err error) {
	a.text = text
	now := time.Now()
	if a.Time, err = notation.Time(text, now); err != nil {
		if _, notNumber := notation.Whole(text); notNumber == nil {
			return errors.New("a number needs a unit, as in '60 seconds ago'; a revision goes " +
				"into --revision")
		}
		return err
	}
	elsewhere, _ := notation.Time(text, now.In(time.FixedZone("", 3600)))
	if zone := unknownZone(); zone != "" && !elsewhere.Equal(a.Time) {
		return fmt.Errorf("TZ is %q, which is no known zone: set it to one such as "+
			"Europe/Berlin, or write an offset, such as +02:00", zone)
	}
	return nil
}

// unknownZone returns TZ if Go has not understood it, and has taken UTC instead.
func unknownZone() string {
	zone := strings.TrimPrefix(os.Getenv("TZ"), ":")
	if time.Local.String() != "UTC" || zone == "UTC" || zone == "UTC0" {
		return ""
	}
	return zone
}

// LocalTime formats t in the zone of TZ. If Go does not know that zone, the time is in UTC, and
// says so.
func LocalTime(t time.Time, layout string) string {
	if unknownZone() != "" {
		layout += " MST"
	}
	return t.Local().Format(layout)
}

// Type implements pflag.Value.
func (*At) Type() string { return "time" }

// String returns the time for a node: in UTC, or relative so that the node's clock counts.
func (a *At) String() string {
	if !a.Given() || a.IsRelative() {
		return a.text
	}
	return a.Time.UTC().Format(time.RFC3339Nano)
}

// Given reports whether the flag is set.
func (a *At) Given() bool { return a.text != "" }

// IsRelative reports whether the time depends on when the command runs.
func (a *At) IsRelative() bool {
	_, ok := notation.Age(a.text)
	return ok
}

// Resolve sets a revision by find, if the flag is given, and tells the user its precision.
func (a *At) Resolve(
	cmd *cobra.Command, revision *int64, find func() (timeline.Moment, error),
) error {
	if !a.Given() {
		return nil
	}
	if *revision != 0 {
		return Usagef("--at and a revision exclude each other")
	}
	m, err := find()
	if err == nil {
		*revision = int64(m.Revision)
		fmt.Fprintln(cmd.ErrOrStderr(), "miruvor:", m)
	}
	return err
}

// ResolveIn is Resolve by the backups and changes in an archive.
func (a *At) ResolveIn(cmd *cobra.Command, revision *int64, past *archive.Past) error {
	if past.Until = a.Time; past.Tenant != "" { // the default tenant's revision would confuse
		m, err := past.At(cmd.Context(), a.Time)
		*revision = int64(m.Revision)
		return err
	}
	return a.Resolve(cmd, revision, func() (timeline.Moment, error) {
		return past.At(cmd.Context(), a.Time)
	})
}
