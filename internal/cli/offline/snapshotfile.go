package offline

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// snapshotJSON is the JSON form of a snapshot of etcd.
type snapshotJSON struct {
	File     string      `json:"file"`
	Format   string      `json:"format"`
	Revision kv.Revision `json:"revision"`
	// Compacted is the oldest revision that can be read.
	Compacted kv.Revision `json:"compacted_revision"`
	Versions  int64       `json:"versions"`
	Leases    int64       `json:"leases"`
	Users     int         `json:"users"`
	Bytes     int64       `json:"bytes"`
	SHA256    string      `json:"sha256"`
	// Sealed is true if the file ends with this checksum.
	Sealed bool `json:"sealed"`
	// CrashesEtcd is true if only Miruvor should restore it.
	CrashesEtcd bool `json:"crashes_etcd,omitempty"`

	Owner *auth.TenantSettings `json:"tenant,omitempty"`
}

// checkSnapshot verifies a snapshot of etcd and prints its summary. rest is the whole
// file, including the part that was already read from in.
func checkSnapshot(
	cmd *cobra.Command, form *term.Choice, path string, in *term.Input, rest io.Reader,
) error {
	var file io.ReadSeeker
	if in.File != nil {
		file = term.Interruptible(cmd.Context(), in.File)
	} else {
		kept, err := filesort.Temporary("")
		if err != nil {
			return err
		}
		defer filesort.Discard(kept)
		if _, err := io.Copy(kept, rest); err != nil {
			return term.Ended(cmd.Context(), err)
		}
		file = kept
	}
	bar := term.NewMeter(cmd.ErrOrStderr(), "bytes", in.Size)
	sum, err := etcdfile.Read(in.Name, file, etcdfile.Sink{Progress: bar.Set})
	bar.End()
	if err != nil {
		return term.Ended(cmd.Context(), err)
	}
	if err := PrintSnapshot(cmd.OutOrStdout(), form, path, &sum); err != nil {
		return err
	}
	return printVerdict(cmd.OutOrStdout(), form, path, snapshotVerdict(&sum))
}

func snapshotVerdict(sum *etcdfile.Summary) string {
	users, _ := json.Marshal(&sum.Tables) // it has only strings, bytes and numbers
	switch {
	case sum.CrashesEtcd:
		return "restores in Miruvor, but may crash etcd: an earlier version of Miruvor wrote it " +
			"wrongly. For etcd, restore it here and take another snapshot"
	case len(users) > kv.RecordBytesMax:
		return "has too many users and roles; it restores only with --without-users"
	case !sum.Sealed:
		return "seems sound, but without a checksum a changed key or value is not found"
	}
	return "is sound"
}

func PrintSnapshot(out io.Writer, form *term.Choice, path string, sum *etcdfile.Summary) error {
	s := snapshotJSON{
		File: path, Format: "etcd", Revision: sum.Revision,
		Compacted: max(sum.Compacted, kv.FirstRevision), Versions: sum.Versions,
		Leases: sum.Leases, Users: len(sum.Tables.Users), Bytes: sum.Bytes,
		SHA256: hex.EncodeToString(sum.Checksum[:]), Sealed: sum.Sealed,
		CrashesEtcd: sum.CrashesEtcd, Owner: sum.Owner,
	}
	if form.Value == term.OutputJSON {
		return term.PrintJSON(out, s)
	}
	seal := "matches the one at the end of the file"
	if !s.Sealed {
		seal = "the file has none to compare it with"
	}
	return term.PrintFields(out, append([]term.Field{
		{"file", s.File},
		{"format", "a snapshot of etcd"},
		{"revision", int64(s.Revision)},
		{"history", fmt.Sprintf("from revision %d on", int64(s.Compacted))},
		{"versions", s.Versions},
		{"leases", s.Leases},
		{"users", s.Users},
		{"bytes", s.Bytes},
		{"sha256", s.SHA256 + ", " + seal},
	}, ownerFields(s.Owner)...))
}
