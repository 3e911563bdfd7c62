package node

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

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
			err, t.node.dir.Path, datadir.OldCopiesPage))
	case errors.Is(err, replica.ErrDiverged):
		t.node.fail(errors.Join(fmt.Errorf("%w. Probably another node was started from an old "+
			"copy of its directory, or lost power with durability os. %s may have writes that "+
			"the others lack: keep it, and see %s", err, t.node.dir.Path, datadir.TwoHistoriesPage),
			t.node.dir.MarkDiverged("")))
	default:
		panic(reason)
	}
	t.inbox.close()
	t.refuseAll()
}
