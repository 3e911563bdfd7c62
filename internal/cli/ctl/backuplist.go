package ctl

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

type backupListCommand struct {
	*Remote
	from   string
	output *term.Choice
}

func newBackupList() *cobra.Command {
	l := &backupListCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the automatic backups",
		Long: `List the backups in a bucket or a folder, the oldest first: those that nodes with
--backup-to make. Without a PLACE the cluster is asked where they are. miruvor check and
miruvor restore take PLACE/NAME, or PLACE alone for the newest.`,
		Example: `  miruvor backup list
  miruvor backup list s3://bucket/prefix
  miruvor backup list /mnt/backups`,
		RunE: l.run,
	}
	term.TakeArgument(cmd, "PLACE", "from")
	l.Remote = AddRemote(cmd)
	cmd.Flags().StringVar(&l.from, "from", "", "s3://BUCKET/PREFIX or a folder")
	term.AddChoice(cmd, l.output, "output", "o", "output format")
	return cmd
}

// archivedJSON is the JSON form of a backup in a list.
type archivedJSON struct {
	Name     string       `json:"name"`
	Time     time.Time    `json:"time"`
	Revision kv.Revision  `json:"revision"`
	Bytes    int64        `json:"bytes"`
	Cluster  kv.ClusterID `json:"cluster_id,string"`
	// InFuture is true if Time is ahead of this machine's clock, see archive.InFuture.
	InFuture bool `json:"in_future,omitempty"`
	// History and Journal tell which files of changes follow it.
	History bool `json:"history,omitempty"`
	Journal bool `json:"journal,omitempty"`
}

func (l *backupListCommand) run(cmd *cobra.Command, _ []string) error {
	from := l.from
	if from == "" {
		var err error
		if from, err = l.ask(cmd); err != nil {
			return err
		}
	}
	in, err := archive.New(from)
	if err != nil {
		return term.Usage(fmt.Errorf("the place of the backups: %w", err))
	}
	files, err := in.List(cmd.Context())
	if err != nil {
		return term.Ended(cmd.Context(), err)
	}
	list := make([]archivedJSON, len(files))
	for i, f := range files {
		list[i] = archivedJSON{
			f.Name, f.Time, f.Revision, f.Bytes, f.Cluster, archive.InFuture(f.Time),
			f.HasHistory, f.HasJournal,
		}
	}
	out := cmd.OutOrStdout()
	if l.output.Value == term.OutputJSON {
		return term.PrintJSON(out, struct {
			From    string         `json:"from"`
			Backups []archivedJSON `json:"backups"`
		}{in.String(), list})
	}
	if len(list) == 0 {
		_, err := fmt.Fprintf(cmd.ErrOrStderr(), "there is no backup in %s\n", in)
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "TIME\tREVISION\tSIZE\tNAME")
	for _, b := range list {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\n", b.Time.Format("2006-01-02 15:04:05 UTC"),
			int64(b.Revision), notation.Size(b.Bytes), b.Name)
	}
	err = table.Flush()
	for _, b := range list {
		if b.InFuture {
			fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: %s is dated in the future; check the clocks "+
				"of the nodes and of this machine\n", b.Name)
		}
	}
	printGaps(cmd.ErrOrStderr(), files)
	return err
}

// printGaps names the backups that lack a file of changes, where others have one.
func printGaps(out io.Writer, files []archive.File) {
	var histories, journals bool
	for _, f := range files {
		histories, journals = histories || f.HasHistory, journals || f.HasJournal
	}
	for i, next := range files[1:] {
		f := files[i]
		if f.Owner != next.Owner {
			continue
		}
		if histories && !f.HasHistory && f.Revision < next.Revision {
			fmt.Fprintf(out, "miruvor: no history follows %s\n", f.Name)
		}
		if journals && !f.HasJournal {
			fmt.Fprintf(out, "miruvor: no journal of tenants follows %s\n", f.Name)
		}
	}
}

// ask asks the cluster for the address of its backups.
func (l *backupListCommand) ask(cmd *cobra.Command) (string, error) {
	client, err := l.open()
	if err != nil {
		return "", err
	}
	defer client.Close()
	status, err := storeWithTimeout{client, l.timeout}.Status(cmd.Context())
	if err != nil {
		return "", term.Ended(cmd.Context(), err)
	}
	if status.Backups == nil {
		return "", fmt.Errorf("the node %s makes no backups by itself, it has no --backup-to; "+
			"name the bucket or the folder: miruvor backup list PLACE", status.Name)
	}
	return status.Backups.To, nil
}
