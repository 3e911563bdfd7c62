package offline

import (
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
)

type checkCommand struct {
	output *term.Choice
}

func newCheck() *cobra.Command {
	c := &checkCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "check DIR | FILE | -",
		Short: "Verify the data directory of a stopped node, or a backup",
		Long: `Verify the data directory of a stopped node, or a backup. Of a directory it verifies
the checksums and the consistency of the Raft log and the storage engine, and lists
every problem with its file. The file DIVERGED, which keeps a node from starting, is one.
Of a backup or a snapshot of etcd, which may come from standard input (-), it verifies
every byte and prints a summary. Of a journal, it tells which changes of tenants it has.
Nothing is changed. The exit code is 1 if there is a problem.`,
		Example: `  miruvor check miruvor-data/n1
  miruvor check miruvor-monday.backup
  miruvor check /mnt/backups           # the newest backup in a folder
  gunzip -c monday.backup.gz | miruvor check -`,
		GroupID: term.GroupServer,
		Args:    cobra.ExactArgs(1),
		ValidArgsFunction: func(
			*cobra.Command, []string, string,
		) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault
		},
		RunE: c.run,
	}
	AddDecryption(cmd)
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	return cmd
}

// problemJSON is the JSON form of a problem.
type problemJSON struct {
	Where string `json:"where"`
	What  string `json:"what"`
}

func (c *checkCommand) run(cmd *cobra.Command, args []string) error {
	if isBackup(args[0]) || hasOnlyBackups(args[0]) {
		return checkBackup(cmd, c.output, args[0])
	}
	report, end := term.MeterOfBytes(cmd.ErrOrStderr())
	found, err := repair.Check(args[0], report)
	end()
	if err != nil {
		return err
	}
	list := []problemJSON{}
	for _, problem := range found {
		list = append(list, problemJSON(problem))
	}
	if err := c.print(cmd, args[0], list); err != nil {
		return err
	}
	switch len(list) {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("%s has a problem", args[0])
	}
	return fmt.Errorf("%s has %d problems", args[0], len(list))
}

// hasOnlyBackups reports whether a folder has scheduled backups, and is no data directory.
func hasOnlyBackups(dir string) bool {
	entries, _ := os.ReadDir(dir) // the check of the directory reports the error
	has := func(matches func(name string) bool) bool {
		return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return matches(e.Name()) })
	}
	return has(archive.IsName) &&
		!has(func(name string) bool { return name == datadir.DescriptionFile })
}

func (c *checkCommand) print(cmd *cobra.Command, dir string, list []problemJSON) error {
	out := cmd.OutOrStdout()
	if c.output.Value == term.OutputJSON {
		return term.PrintJSON(out, struct {
			Dir      string        `json:"dir"`
			Problems []problemJSON `json:"problems"`
		}{dir, list})
	}
	if len(list) > 0 {
		return term.PrintLines(out, list, func(problem problemJSON) string {
			return problem.Where + ": " + problem.What
		})
	}
	_, err := fmt.Fprintf(out, "%s is sound\n", dir)
	return err
}
