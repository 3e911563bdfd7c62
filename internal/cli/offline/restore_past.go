package offline

import (
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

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
	if info, err := os.Stat(place); place == term.StandardInput || err == nil && !info.IsDir() {
		return nil, term.Usagef("--at and --revision need the bucket or folder of scheduled " +
			"backups: a file has one revision. miruvor backup --at writes one from a cluster")
	}
	past, err := FindPast(cmd, place)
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
	file, err := filesort.Temporary(dir)
	if err != nil {
		return nil, err
	}
	sum, err := past.Write(cmd.Context(), file, kv.Revision(r.revision), dir)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		filesort.Discard(file)
		return nil, term.Ended(cmd.Context(), err)
	}
	return &term.Input{Reader: file, Name: place, File: file, Size: sum.Bytes}, nil
}

// FindPast returns the backups and changes in a place, with the command's keys to decrypt them.
func FindPast(cmd *cobra.Command, place string) (past archive.Past, err error) {
	if past, err = archive.FindPast(cmd.Context(), place); err == nil {
		past.Identities, err = Identities(cmd)
	}
	return past, err
}
