package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/notation"
)

// compactionOptions are the settings of automatic compaction.
type compactionOptions struct {
	mode      *choice
	retention string
}

func (c *compactionOptions) addFlags(cmd *cobra.Command) {
	c.mode = newChoice("periodic", "revision")
	addChoice(cmd, c.mode, "auto-compaction-mode", "",
		"delete old revisions by age or by count")
	cmd.Flags().StringVar(&c.retention, "auto-compaction-retention", "0",
		"how much history to keep: an age (30m, 7d; a bare number\n"+
			"is hours) or a number of revisions; 0 is all of it")
}

// auto returns the automatic compaction of the flags.
func (c *compactionOptions) auto() (control.AutoCompaction, error) {
	number, err := notation.Whole(c.retention)
	if c.mode.value == "revision" {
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
