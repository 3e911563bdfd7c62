package cli

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
)

// backupJSON is the JSON form of a backup.
type backupJSON struct {
	File     string       `json:"file"`
	Revision kv.Revision  `json:"revision"`
	Keys     int64        `json:"keys"`
	Leases   int64        `json:"leases"`
	Bytes    int64        `json:"bytes"`
	SHA256   string       `json:"sha256"`
	Cluster  kv.ClusterID `json:"cluster_id,string"`
	Time     time.Time    `json:"time"`
	Users    int          `json:"users"`
}

func describeBackup(file string, sum backup.Summary) backupJSON {
	return backupJSON{
		File: file, Revision: sum.Revision, Keys: sum.Keys, Leases: sum.Leases,
		Bytes: sum.Bytes, SHA256: hex.EncodeToString(sum.Checksum[:]),
		Cluster: sum.Cluster, Time: sum.Time, Users: sum.Users,
	}
}

// printBackup prints the summary of a backup.
func printBackup(out io.Writer, form *choice, file string, sum backup.Summary) error {
	b := describeBackup(file, sum)
	if form.value == outputJSON {
		return printJSON(out, b)
	}
	return printFields(out, []field{
		{"file", b.File},
		{"revision", int64(b.Revision)},
		{"keys", b.Keys},
		{"leases", b.Leases},
		{"users", describeUsers(sum.Users, sum.AuthEnabled)},
		{"bytes", b.Bytes},
		{"sha256", b.SHA256},
		{"cluster", b.Cluster},
		{"time", b.Time.Format(time.RFC3339)},
	})
}

// describeUsers returns the number of users, and whether requests need one, as text.
func describeUsers(users int, enabled bool) string {
	state := "disabled"
	if enabled {
		state = "enabled"
	}
	return fmt.Sprintf("%d, authentication is %s", users, state)
}

// field is a line of the output.
type field struct {
	name  string
	value any
}

func printFields(out io.Writer, fields []field) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, f := range fields {
		fmt.Fprintf(table, "%s\t%v\n", f.name, f.value)
	}
	return table.Flush()
}

// isBackup reports whether path is to be checked as a backup, not as a directory.
func isBackup(path string) bool {
	if path == standardInput || archive.IsAddress(path) {
		return true
	}
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// openBackup opens a backup for reading.
func openBackup(cmd *cobra.Command, path string) (*input, error) {
	if stdin, ok := cmd.InOrStdin().(*os.File); ok && path == standardInput && isTerminal(stdin) {
		return nil, usagef("standard input is a terminal; a backup comes from a pipe or a file, "+
			"as in: %s - < monday.backup", cmd.CommandPath())
	}
	if archive.IsAddress(path) {
		return openArchived(cmd.Context(), path)
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return openArchived(cmd.Context(), path+"/")
	}
	return openInput(cmd, path)
}

// checkBackup verifies a backup and prints its summary.
func checkBackup(cmd *cobra.Command, form *choice, path string) error {
	in, err := openBackup(cmd, path)
	if err != nil {
		return err
	}
	defer in.Close()
	from := bufio.NewReaderSize(in, spoolBufferBytes)
	if head, _ := from.Peek(etcdfile.HeadBytes); etcdfile.Begins(head) {
		return checkSnapshot(cmd, form, in.label(path), in, from)
	}
	bar := newMeter(cmd.ErrOrStderr(), "bytes", in.size)
	sum, err := backup.Read(in.name, from, backup.Sink{Progress: bar.set})
	bar.end()
	if err != nil {
		return ended(cmd.Context(), err)
	}
	if err := printBackup(cmd.OutOrStdout(), form, in.label(path), sum); err != nil {
		return err
	}
	return printVerdict(cmd.OutOrStdout(), form, in.label(path), "is sound")
}

// printVerdict ends the summary of a file that has passed the check. JSON has only the summary.
func printVerdict(out io.Writer, form *choice, file, verdict string) error {
	if form.value == outputJSON {
		return nil
	}
	if file == standardInput {
		file = "standard input"
	}
	_, err := fmt.Fprintln(out, file, verdict)
	return err
}
