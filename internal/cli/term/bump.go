package term

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// Bump is the flag --bump-revision of a restore: a number of revisions, or auto.
type Bump struct {
	Revisions kv.Revision
	// IsExact is false for auto.
	IsExact bool
}

// AddBump adds the flag to a command.
func AddBump(cmd *cobra.Command) *Bump {
	b := &Bump{}
	cmd.Flags().Var(b, "bump-revision", "begin so many revisions above the backup's;\n"+
		"auto is above all that clients have seen")
	return b
}

// Type implements pflag.Value.
func (b *Bump) Type() string { return "int|auto" }

// String implements pflag.Value.
func (b *Bump) String() string {
	if !b.IsExact {
		return "auto"
	}
	return strconv.FormatInt(int64(b.Revisions), 10)
}

// Set implements pflag.Value.
func (b *Bump) Set(text string) error {
	if text == "auto" {
		*b = Bump{}
		return nil
	}
	n, err := notation.Whole(text)
	if n < 0 {
		return errors.New("it must not be negative")
	}
	*b = Bump{kv.Revision(n), true}
	return err
}
