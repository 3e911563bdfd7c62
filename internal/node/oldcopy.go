package node

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// These parts of the manual say what to do.
const (
	oldCopiesPage    = `"Old copies of directories" in docs/guide/troubleshoot.md`
	twoHistoriesPage = `"Two histories" in docs/guide/troubleshoot.md`
)

// fileDiverged keeps a node from starting until an operator has chosen its history, by deleting
// the file or by a recovery. Otherwise a supervisor would start the node again and again, until
// a snapshot has replaced its history.
const fileDiverged = "DIVERGED"

// forkNote is in the fileDiverged of the later side of a fork, and forkProblem explains it.
const (
	forkNote    = "founded again\n"
	forkProblem = "the node has stopped because its cluster was begun anew while nodes of the " +
		"earlier one still existed. It has none of their data, so miruvor recover belongs on one " +
		"of them. To return to them, move this data directory aside, and start the node with " +
		"--join. With this directory it can run only if they are stopped for good"
)

// markIfForked keeps the directory from starting again if the node ends as a fork. It returns the
// cause of the end, with advice.
func (d *directory) markIfForked(cause error) error {
	if !errors.Is(cause, lifecycle.ErrForked) || d.lock == nil {
		return cause
	}
	return errors.Join(fmt.Errorf("%w. If the new cluster is intended, stop the nodes of the "+
		"earlier one for good, and delete %s", cause, d.join(fileDiverged)),
		d.markDiverged(forkNote))
}

// stopForOldCopy is deferred by a thread. If a replica has found signs of an old copy, the node
// fails with advice, and the worker answers nothing more. Any other panic goes on.
func (t *thread) stopForOldCopy() {
	reason := recover()
	if reason == nil {
		return
	}
	switch err, _ := reason.(error); {
	case errors.Is(err, replica.ErrOldCopy):
		t.node.fail(fmt.Errorf("%w. Probably %s is an old copy, such as a snapshot of a volume, "+
			"or the machine lost power with durability os. miruvor rebuild %[2]s replaces it with "+
			"a copy from the others; if most nodes have old copies, first see %s",
			err, t.node.dir.path, oldCopiesPage))
	case errors.Is(err, replica.ErrDiverged):
		t.node.fail(errors.Join(fmt.Errorf("%w. Probably another node was started from an old "+
			"copy of its directory, or lost power with durability os. %s may have writes that "+
			"the others lack: keep it, and see %s", err, t.node.dir.path, twoHistoriesPage),
			t.node.dir.markDiverged("")))
	default:
		panic(reason)
	}
	t.inbox.close()
	t.refuseAll()
}

// markDiverged creates fileDiverged durably, with a note in it. Its error does not wrap that of the
// disk, to which explainDisk would add the advice to start the node again.
func (d *directory) markDiverged(note string) error {
	f, err := d.fs.Create(d.join(fileDiverged), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = io.WriteString(f, note)
		err = errors.Join(err, f.Sync(), f.Close(), d.sync(d.path))
	}
	if err != nil {
		return fmt.Errorf("data: %s could not be written, so see to it that nothing starts the "+
			"node before you have chosen a history: %s", fileDiverged, err.Error())
	}
	return nil
}

// unmarkDiverged removes fileDiverged durably, if it is there.
func (d *directory) unmarkDiverged() error {
	if _, ok := divergenceIn(d.fs, d.path); !ok {
		return nil
	}
	if err := d.fs.Remove(d.join(fileDiverged)); err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return d.sync(d.path)
}

// Divergence returns the file that keeps a node from starting because its history contradicts
// that of others, and what that means. ok is false if the data directory has no such file.
func Divergence(dir string) (p Problem, ok bool) { return divergenceIn(vfs.Default, dir) }

func divergenceIn(files vfs.FS, dir string) (p Problem, ok bool) {
	mark := files.PathJoin(dir, fileDiverged)
	switch info, err := files.Stat(mark); {
	case err != nil:
		return p, false
	case info.Size() > 0: // there is only one note
		return Problem{mark, forkProblem}, true
	}
	return Problem{mark, fmt.Sprintf("the node has stopped because %v, and may have writes that "+
		"the others lack. See %s", replica.ErrDiverged, twoHistoriesPage)}, true
}

// refuseDiverged refuses a directory that has fileDiverged.
func refuseDiverged(files vfs.FS, dir string) error {
	if p, ok := divergenceIn(files, dir); ok {
		return kv.Invalid("data: %s. To start it all the same, delete %s", p.What, p.Where)
	}
	return nil
}
