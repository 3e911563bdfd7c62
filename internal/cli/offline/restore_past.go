package offline

import (
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// open returns the backup to restore. With --at or --revision, it builds that in a temporary file
// from the backups and changes in a place.
func (r *restoreCommand) open(
	cmd *cobra.Command, c *node.Config, place string,
) (*term.Input, error) {
	if !r.at.Given() && r.revision == 0 {
		return OpenBackup(cmd, place)
	}
	past, err := findPastOf(cmd, place)
	if err != nil {
		return nil, err
	}
	if err := r.at.ResolveIn(cmd, &r.revision, &past); err != nil {
		return nil, err
	}
	if r.at.IsRelative() && len(c.Cluster.Members) > 1 {
		return nil, term.Usagef("--at %s would be another time on each node; give all of them "+
			"--revision %d, or with tenants --at %s", term.Quoted(r.at.String()), r.revision,
			r.at.Time.UTC().Format(time.RFC3339))
	}
	dir, err := existing(c.Dir)
	if err != nil {
		return nil, err
	}
	in, made, err := replay(cmd, past, place, kv.Revision(r.revision), dir)
	r.coverage = made.Coverage
	return in, err
}

// OpenTenantAt builds the backup of a tenant as of a time, in a temporary file.
func OpenTenantAt(cmd *cobra.Command, place, tenant string, at *term.At) (*term.Input, error) {
	past, err := findPastOf(cmd, place)
	if err != nil {
		return nil, err
	}
	if tenant != auth.DefaultTenant {
		past.Tenant = tenant
	}
	var revision int64
	if err := at.ResolveIn(cmd, &revision, &past); err != nil {
		return nil, err
	}
	in, _, err := replay(cmd, past, place, kv.Revision(revision), os.TempDir())
	return in, err
}

// OpenPast builds a backup as of a revision, in a temporary file.
func OpenPast(
	cmd *cobra.Command, past archive.Revisions, place string, at kv.Revision,
) (*term.Input, error) {
	in, _, err := replay(cmd, past, place, at, os.TempDir())
	return in, err
}

// replay writes a backup as of a revision to a temporary file in dir.
func replay(
	cmd *cobra.Command, past archive.Revisions, place string, at kv.Revision, dir string,
) (_ *term.Input, made backup.Replayed, _ error) {
	file, err := filesort.Temporary(dir)
	if err != nil {
		return nil, made, err
	}
	if made, err = past.Write(cmd.Context(), file, at, dir); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		filesort.Discard(file)
		return nil, made, term.Ended(cmd.Context(), err)
	}
	if _, isByTime := past.(archive.Past); isByTime {
		PrintCoverage(cmd.ErrOrStderr(), &made)
	}
	return &term.Input{Reader: file, Name: place, File: file, Size: made.Bytes}, made, nil
}

// findPastOf is FindPast for an argument that may also be a file.
func findPastOf(cmd *cobra.Command, place string) (archive.Past, error) {
	info, err := os.Stat(place)
	if place == term.StandardInput || err == nil && !info.IsDir() && !archive.IsName(info.Name()) {
		return archive.Past{}, term.Usagef("--at and --revision need the bucket or folder of " +
			"scheduled backups: a file has one revision. miruvor backup --at writes one from a " +
			"cluster")
	}
	return FindPast(cmd, place)
}

// FindPast returns the backups and changes in a place, with the command's keys to decrypt them.
func FindPast(cmd *cobra.Command, place string) (past archive.Past, err error) {
	if past, err = archive.FindPast(cmd.Context(), place); err == nil {
		past.Identities, err = Identities(cmd)
	}
	return past, err
}
