package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// withoutJSON has the commands that print no result for programs, with the reason.
var withoutJSON = map[string]string{
	"start": "a server", "etcd": "a server", "demo": "a server", "dashboard": "a server",
	"shell": "each line has its own flags", "man": "it writes files",
	"recover": forOperator, "recover apply": forOperator, "rebuild": forOperator,
	"reset-root": "it only confirms",
}

const forOperator = "it prints warnings and the next steps, which a person has to read"

func TestEveryResultCanBeJSON(t *testing.T) {
	for _, flag := range []string{"--json", "-o json", "-w json", "--write-out=json"} {
		var walk func(cmd *cobra.Command)
		walk = func(cmd *cobra.Command) {
			for _, sub := range cmd.Commands() {
				walk(sub)
			}
			if cmd.HasSubCommands() && !strings.Contains(cmd.Use, " ") {
				return // it only has others
			}
			name := strings.TrimPrefix(cmd.CommandPath(), "miruvor ")
			err := cmd.ParseFlags(strings.Fields(flag))
			works := err == nil && cmd.Flags().Changed("output") &&
				cmd.Flag("output").Value.String() == term.OutputJSON
			if reason := withoutJSON[name]; works == (reason != "") {
				t.Errorf("%s %s: error %v, exception %q", name, flag, err, reason)
			}
		}
		walk(newRoot(nil))
	}
}
