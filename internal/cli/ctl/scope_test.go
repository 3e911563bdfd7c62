package ctl

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// Each command with --tenant has a scope, and checks it before it calls the cluster.
func TestEachCommandHonorsOrRefusesATenant(t *testing.T) {
	t.Setenv(term.EnvName("tenant"), "shop")
	root := &cobra.Command{Use: "miruvor"}
	root.AddGroup(&cobra.Group{ID: term.GroupServer})
	AddCommands(root, "")
	for rest := slices.Clone(root.Commands()); len(rest) > 0; rest = rest[1:] {
		cmd := rest[0]
		if rest = append(rest, cmd.Commands()...); cmd.Flag("tenant") == nil {
			continue
		}
		s, declared := scopeOf(cmd)
		check := cmd.PreRunE
		if check == nil { // node prepare reads its flags later
			check = cmd.RunE
		}
		err := check(cmd, []string{"other", "1"})
		refused := strings.Contains(fmt.Sprint(err), "does not act inside the tenant")
		if !declared || refused == (s == inTenant) {
			t.Errorf("%s: declared is %v, the scope %d: %v", cmd.CommandPath(), declared, s, err)
		}
	}
}
