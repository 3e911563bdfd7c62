package node

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/replica"
)

// oldCopiesPage is the part of the manual about old copies.
const oldCopiesPage = `"Old copies of directories" in docs/troubleshoot.md`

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
		t.node.fail(fmt.Errorf("%w. Probably most nodes were started from old copies of their "+
			"directories, or lost power with durability os. %s may have writes that the others "+
			"lack: keep it, and before you start this node again see %s",
			err, t.node.dir.path, oldCopiesPage))
	default:
		panic(reason)
	}
	t.inbox.close()
	t.refuseAll()
}
