package offline

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/cli/term"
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

	Owner    *auth.TenantSettings `json:"tenant,omitempty"`
	Tenants  backup.TenantTotals  `json:"tenants,omitzero"`
	Coverage backup.Coverage      `json:"tenants_as_of,omitzero"`
	// Omitted and Sections are listed by check alone.
	Omitted  []string      `json:"omitted_tenants,omitempty"`
	Sections []sectionJSON `json:"tenant_list,omitempty"`
}

func describeBackup(file string, sum backup.Summary) backupJSON {
	return backupJSON{
		File: file, Revision: sum.Revision, Keys: sum.Keys, Leases: sum.Leases,
		Bytes: sum.Bytes, SHA256: hex.EncodeToString(sum.Checksum[:]),
		Cluster: sum.Cluster, Time: sum.Time, Users: sum.Users, Tenants: sum.Tenants,
		Owner: sum.Owner,
	}
}

// PrintBackup prints the summary of a backup.
func PrintBackup(out io.Writer, form *term.Choice, file string, sum backup.Summary) error {
	return PrintReplayed(out, form, file, &backup.Replayed{Summary: sum})
}

// PrintReplayed is PrintBackup for one that was made from an archive.
func PrintReplayed(out io.Writer, form *term.Choice, file string, made *backup.Replayed) error {
	b := describeBackup(file, made.Summary)
	b.Coverage = made.Coverage
	return b.print(out, form, made.AuthEnabled)
}

func (b *backupJSON) print(out io.Writer, form *term.Choice, authEnabled bool) error {
	if form.Value == term.OutputJSON {
		return term.PrintJSON(out, b)
	}
	return term.PrintFields(out, append([]term.Field{
		{"file", b.File},
		{"revision", int64(b.Revision)},
		{"keys", b.Keys},
		{"leases", b.Leases},
		{"users", describeUsers(b.Users, authEnabled)},
		{"bytes", b.Bytes},
		{"sha256", b.SHA256},
		{"cluster", b.Cluster},
		{"time", b.Time.Format(time.RFC3339)},
	}, b.tenantFields()...))
}

// describeUsers returns the number of users, and whether requests need one, as text.
func describeUsers(users int, enabled bool) string {
	state := "disabled"
	if enabled {
		state = "enabled"
	}
	return fmt.Sprintf("%d, authentication is %s", users, state)
}

// isBackup reports whether path is to be checked as a backup, not as a directory.
func isBackup(path string) bool {
	if path == term.StandardInput || archive.IsAddress(path) {
		return true
	}
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// OpenBackup opens a backup for reading, and decrypts it if it is encrypted.
func OpenBackup(cmd *cobra.Command, path string) (*term.Input, error) {
	ids, err := Identities(cmd)
	if err != nil {
		return nil, err
	}
	in, err := openStored(cmd, path)
	if err != nil {
		return nil, err
	}
	if err := decrypt(in, ids); err != nil {
		in.Close()
		return nil, term.Ended(cmd.Context(), err)
	}
	return in, nil
}

func openStored(cmd *cobra.Command, path string) (*term.Input, error) {
	if stdin, ok := cmd.InOrStdin().(*os.File); ok && path == term.StandardInput &&
		term.IsTerminal(stdin) {
		return nil, term.Usagef("standard input is a terminal; a backup comes from a pipe or a "+
			"file, as in: %s - < monday.backup", cmd.CommandPath())
	}
	if archive.IsAddress(path) {
		return term.OpenArchived(cmd.Context(), path)
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return term.OpenArchived(cmd.Context(), path+"/")
	}
	if err := etcddir.CheckWhole(path); err != nil {
		return nil, err
	}
	return term.OpenInput(cmd, path)
}

// checkBackup verifies a backup and prints its summary.
func checkBackup(cmd *cobra.Command, form *term.Choice, path string) error {
	in, err := OpenBackup(cmd, path)
	if err != nil {
		return err
	}
	defer in.Close()
	from := bufio.NewReaderSize(in, spoolBufferBytes)
	if head, _ := from.Peek(etcdfile.HeadBytes); etcdfile.Begins(head) {
		return checkSnapshot(cmd, form, in.Label(path), in, from)
	}
	if _, ok := backup.PeekJournal(from); ok {
		return term.Ended(cmd.Context(), checkJournal(cmd, form, in.Label(path), from))
	}
	bar := term.NewMeter(cmd.ErrOrStderr(), "bytes", in.Size)
	var tenants sections
	var listed []auth.Tenant
	sum, err := backup.Read(in.Name, from, backup.Sink{
		Progress: bar.Set, Tenant: tenants.add,
		Users: func(t *auth.Tables) error { listed = t.Tenants; return nil },
	})
	bar.End()
	if err != nil {
		return term.Ended(cmd.Context(), err)
	}
	b := describeBackup(in.Label(path), sum)
	b.Sections, b.Omitted = tenants, tenants.lack(listed)
	if err := b.print(cmd.OutOrStdout(), form, sum.AuthEnabled); err != nil {
		return err
	}
	return printVerdict(cmd.OutOrStdout(), form, in.Label(path), "is sound")
}

// printVerdict ends the summary of a file that has passed the check. JSON has only the summary.
func printVerdict(out io.Writer, form *term.Choice, file, verdict string) error {
	if form.Value == term.OutputJSON {
		return nil
	}
	if file == term.StandardInput {
		file = "standard input"
	}
	_, err := fmt.Fprintln(out, file, verdict)
	return err
}
