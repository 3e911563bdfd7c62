package settings

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/notation"
)

// CompactionOptions are the settings of automatic compaction.
type CompactionOptions struct {
	mode      *term.Choice
	retention string
}

func (c *CompactionOptions) AddFlags(cmd *cobra.Command) {
	c.mode = term.NewChoice("periodic", "revision")
	term.AddChoice(cmd, c.mode, "auto-compaction-mode", "",
		"delete old revisions by age or by count")
	cmd.Flags().StringVar(&c.retention, "auto-compaction-retention", "0",
		"how much history to keep: an age (30m, 7d; a bare number\n"+
			"is hours) or a number of revisions; 0 is all of it")
}

// Auto returns the automatic compaction of the flags.
func (c *CompactionOptions) Auto() (control.AutoCompaction, error) {
	number, err := notation.Whole(c.retention)
	if c.mode.Value == "revision" {
		if err != nil || number < 0 {
			return control.AutoCompaction{}, fmt.Errorf(
				"--auto-compaction-retention is %q, it must be a number of revisions", c.retention)
		}
		return control.AutoCompaction{Revisions: number}, nil
	}
	age := time.Duration(min(max(number, -1), hoursMax)) * time.Hour
	if err != nil {
		if age, err = notation.Duration(c.retention); err != nil {
			return control.AutoCompaction{}, fmt.Errorf("--auto-compaction-retention is %q, "+
				"it must be an age like 30m or 7d, or a number of hours", c.retention)
		}
	}
	return control.AutoCompaction{Retention: age}, nil
}

// hoursMax is more than the largest allowed age.
const hoursMax = 1 << 20
