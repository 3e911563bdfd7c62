package ctl

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/etcdimport"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// differenceJSON is the JSON form of a key that an import would change.
type differenceJSON struct {
	Action etcdimport.Action `json:"action"`
	kvjson.KeyName
	ModRevision kv.Revision `json:"mod_revision,omitempty"`
}

// preview prints a line for each key that the import would change.
func (m *importCommand) preview(cmd *cobra.Command, o etcdimport.Options) error {
	out, counts := cmd.OutOrStdout(), map[etcdimport.Action]int{}
	err := etcdimport.Preview(cmd.Context(), o, func(d etcdimport.Difference) error {
		counts[d.Action]++
		if m.output.Value == term.OutputJSON {
			return term.PrintJSON(out, differenceJSON{
				d.Action, kvjson.NewKeyName(d.Key),
				d.ModRevision,
			})
		}
		line := fmt.Sprintf("%-8s %s", d.Action, m.Show(d.Key))
		if d.ModRevision != 0 {
			line += fmt.Sprintf("  (written at revision %d)", int64(d.ModRevision))
		}
		_, err := fmt.Fprintln(out, line)
		return err
	})
	if err == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "dry run: %d to create, %d to replace, %d to delete\n",
			counts[etcdimport.Create], counts[etcdimport.Replace], counts[etcdimport.Delete])
	}
	return err
}

// confirm asks a person before --overwrite replaces or deletes keys.
func (m *importCommand) confirm(cmd *cobra.Command, o etcdimport.Options) error {
	if !o.Overwrite || m.yes || !term.CanAsk(cmd) {
		return nil
	}
	line, counts := term.NewStatusLine(cmd.ErrOrStderr()), map[etcdimport.Action]int64{}
	line.Show("looking for keys that would be lost; --yes skips this")
	err := etcdimport.Preview(cmd.Context(), o, func(d etcdimport.Difference) error {
		counts[d.Action]++
		return nil
	})
	line.Clear()
	replaced, deleted := counts[etcdimport.Replace], counts[etcdimport.Delete]
	if err != nil || replaced+deleted == 0 {
		return err
	}
	return term.Confirm(cmd, fmt.Sprintf("Replace %s and delete %s of the target?",
		countOfKeys(replaced), countOfKeys(deleted)))
}
