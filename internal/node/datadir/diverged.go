package datadir

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// These parts of the manual say what to do.
const (
	OldCopiesPage    = `"Old copies of directories" in docs/guide/old-copies.md`
	RevertedPage     = `"Snapshots of all machines" in docs/guide/old-copies.md`
	TwoHistoriesPage = `"Two histories" in docs/guide/old-copies.md`
)

// DivergedFile keeps a node from serving until a majority or an operator has chosen a history.
// Otherwise a supervisor would start the node again and again, until a snapshot has replaced its
// history. An operator chooses by deleting the file, or by a recovery.
const DivergedFile = "DIVERGED"

// These notes may be in DivergedFile. If it is empty, only an operator chooses.
const (
	// majorityNote lets the node start, but only to look for a majority that works without it.
	majorityNote = "awaits a majority\n"
	// forkNote marks the later side of a fork, and ForkProblem explains it.
	forkNote    = "founded again\n"
	ForkProblem = "the node has stopped because its cluster was begun anew while nodes of the " +
		"earlier one still existed. It has none of their data, so miruvor recover belongs on one " +
		"of them. To return to them, move this data directory aside, and start the node with " +
		"--join. With this directory it can run only if they are stopped for good"
)

// MarkForked keeps the later side of a fork from starting again. It returns cause, with advice.
func (d *Dir) MarkForked(cause error) error {
	if d.volatile {
		return cause
	}
	return errors.Join(fmt.Errorf("%w. If the new cluster is intended, stop the nodes of the "+
		"earlier one for good, and delete %s", cause, d.Join(DivergedFile)),
		d.mark(forkNote))
}

// MarkDiverged records that the node's history contradicts that of others.
func (d *Dir) MarkDiverged() error { return d.mark(majorityNote) }

// AwaitsMajority reports whether MarkDiverged was called, and nobody has chosen a history since.
func (d *Dir) AwaitsMajority() bool {
	return !d.volatile && readNote(d.FS, d.Join(DivergedFile)) == majorityNote
}

// LeaveToOperator ends AwaitsMajority, and keeps DivergedFile. It comes before a recovery: a
// node that tells its peers of one may stop them.
func (d *Dir) LeaveToOperator() error {
	if !d.AwaitsMajority() {
		return nil
	}
	return d.mark("")
}

// readNote returns "" if the file can't be read.
func readNote(files vfs.FS, path string) string {
	f, err := files.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	note, _ := io.ReadAll(f)
	return string(note)
}

// mark creates DivergedFile durably, with a note in it. Its error does not wrap that of the disk,
// to which ExplainDisk would add the advice to start the node again.
func (d *Dir) mark(note string) error {
	f, err := d.FS.Create(d.Join(DivergedFile), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = io.WriteString(f, note)
		err = errors.Join(err, f.Sync(), f.Close(), d.Sync(d.Path))
	}
	if err != nil {
		return fmt.Errorf("data: %s could not be written, so see to it that nothing starts the "+
			"node before you have chosen a history: %s", DivergedFile, err.Error())
	}
	return nil
}

// UnmarkDiverged removes DivergedFile durably, if it is there.
func (d *Dir) UnmarkDiverged() error {
	if _, ok := DivergenceFS(d.FS, d.Path); !ok {
		return nil
	}
	if err := d.FS.Remove(d.Join(DivergedFile)); err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return d.Sync(d.Path)
}

// Problem is a defect of a data directory.
type Problem struct {
	// Where is a file, with an offset if there is one, a shard, or a key.
	Where string
	// What describes the problem.
	What string
}

func (p Problem) String() string { return p.Where + ": " + p.What }

// Divergence returns the file that keeps a node from starting because its history contradicts
// that of others, and what that means. ok is false if the data directory has no such file.
func Divergence(dir string) (p Problem, ok bool) { return DivergenceFS(vfs.Default, dir) }

func DivergenceFS(files vfs.FS, dir string) (p Problem, ok bool) {
	mark := files.PathJoin(dir, DivergedFile)
	switch _, err := files.Stat(mark); {
	case err != nil:
		return p, false
	case readNote(files, mark) == forkNote:
		return Problem{mark, ForkProblem}, true
	}
	return Problem{mark, fmt.Sprintf("the node has stopped because %v, and may have writes that "+
		"the others lack. See %s", replica.ErrDiverged, TwoHistoriesPage)}, true
}

// RefuseDiverged refuses a directory that has DivergedFile.
func RefuseDiverged(files vfs.FS, dir string) error {
	if p, ok := DivergenceFS(files, dir); ok {
		return kv.Invalid("data: %s. To start it all the same, delete %s", p.What, p.Where)
	}
	return nil
}

// oldCopyFile exists from the time at which a node finds that its directory is an old copy, until
// it has caught up. It is in the engine's folder so that it moves with the data.
const oldCopyFile = EngineDir + "/OLD-COPY"

// MarkOldCopy records that the directory lacks writes which the node has acknowledged.
func (d *Dir) MarkOldCopy() error {
	if d.volatile {
		return nil
	}
	return errors.Join(d.replaceFile(oldCopyFile, nil), d.Sync(d.Join(EngineDir)))
}

// IsOldCopy reports whether MarkOldCopy was called, and UnmarkOldCopy was not called since.
func (d *Dir) IsOldCopy() bool { return d.exists(oldCopyFile) }

// UnmarkOldCopy is for a node that has caught up.
func (d *Dir) UnmarkOldCopy() error { return d.FS.Remove(d.Join(oldCopyFile)) }
