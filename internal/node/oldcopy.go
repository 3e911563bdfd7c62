package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/aside"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// stopForOldCopy is deferred by a thread. If a replica has found signs of an old copy, the node
// fails with advice, and the worker answers nothing more. Any other panic goes on.
func (t *thread) stopForOldCopy() {
	reason := recover()
	if reason == nil {
		return
	}
	t.worker.Abandon()
	err, _ := reason.(error)
	if errors.Is(err, replica.ErrOldCopy) {
		t.markOldCopy()
	}
	switch {
	case errors.Is(err, worker.ErrReverted):
		_ = t.node.writer.Submit(raftlog.Job{}) // it fails only if the node stops
		t.node.fail(fmt.Errorf("%w. Probably machines were reverted to snapshots of different "+
			"moments, or lost power with durability os. If only a minority was, start the other "+
			"nodes, and then this one. Otherwise the shards would not fit together: stop all "+
			"nodes, and either run miruvor recover report, plan and apply for all of them, or "+
			"miruvor restore with a backup. See %s", err, datadir.RevertedPage))
	case errors.Is(err, replica.ErrOldCopy):
		t.node.fail(fmt.Errorf("%w. Probably %s is an old copy, such as a snapshot of a volume, "+
			"or the machine lost power with durability os. miruvor rebuild %[2]s replaces it with "+
			"a copy from the others; if most nodes have old copies, first see %s",
			err, t.node.dir.Path, datadir.OldCopiesPage))
	case errors.Is(err, replica.ErrDiverged):
		t.node.failForHistory(err)
	default:
		panic(reason)
	}
	t.inbox.close()
	t.refuseAll()
}

// markOldCopy leaves the mark for which rebuild --undo refuses the directory.
func (t *thread) markOldCopy() {
	if err := t.node.dir.MarkOldCopy(); err != nil {
		t.node.log.Error("the data directory could not be marked as an old copy", "err", err)
	}
}

// publishOldCopy keeps the directory marked while the node goes on as an old copy. All workers
// share that state, so the first thread does it for all.
func (t *thread) publishOldCopy() {
	isOld := t.worker.IsOldCopy()
	if t.index != 0 || t.node.isOldCopy.Load() == isOld {
		return
	}
	t.node.isOldCopy.Store(isOld)
	if isOld {
		t.markOldCopy()
	} else if t.node.cause() == nil {
		_ = t.node.dir.UnmarkOldCopy() // a mark that stays only refuses an undo
	}
}

// publishDoubt tells all threads what the one of the system shard knows.
func (t *thread) publishDoubt(now wire.Instant) {
	doubts := &t.node.doubtsHistory
	if t.index == 0 && doubts.Load() != t.worker.DoubtsHistory(now) {
		doubts.Store(!doubts.Load())
	}
}

// failForHistory ends all workers, since each may have a part of the other history.
func (r *resources) failForHistory(cause error) {
	r.fail(errors.Join(fmt.Errorf("%w. Probably another node was started from an old "+
		"copy of its directory, or lost power with durability os. %s may have writes that "+
		"the others lack: keep it, and see %s", cause, r.dir.Path, datadir.TwoHistoriesPage),
		r.dir.MarkDiverged()))
	for _, t := range r.threads.get() {
		t.inbox.close()
	}
}

// failAgainForHistory replaces run if the last start has ended after failForHistory. The node has
// no workers, so its history stays as it is. It only dials its peers, for OutvotedBy.
func (n *Node) failAgainForHistory() {
	n.log.Warn("a node with another history looks for a majority that works without it")
	n.space.measure(n.dir, n.engine, n.cfg.QuotaBytes)
	refusal := datadir.RefuseDiverged(n.dir.FS, n.dir.Path)
	n.fail(kv.Because(errors.Join(refusal, replica.ErrDiverged), "%v", refusal))
}

// outvoteTimeout is enough for the other nodes to elect leaders for all shards of this one.
const outvoteTimeout = 10 * timing.Commit

// OutvotedBy is for a node that has failed, before Stop. If it has another history than a majority
// that works without it, and room for a second directory, it returns their peer addresses. The
// caller may then set the directory aside, and join them. Otherwise it returns nil.
func (n *Node) OutvotedBy(ctx context.Context) (peers []string) {
	cause := n.cause()
	if !errors.Is(cause, replica.ErrDiverged) || n.cfg.Durability == DurabilityMemory {
		return nil
	}
	n.monitor.announce(cause)
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timers.Duration(outvoteTimeout))
	defer cancel()
	err := aside.CheckRoomForDirectory(n.dir, n.space.storage().InUseBytes)
	if err == nil {
		poll(ctx, comparePause, func() bool {
			answers, _ := n.askAll(n.stopping) // the error is this node's own
			others := verdict.Judge(nil, placement.NewReports(answers[1:]))
			err = errors.Join(others.MayRebuild(n.self.ID)...)
			return err == nil
		})
	}
	if err != nil {
		n.log.Error("a node with another history is not rebuilt", event.Repair, "reason", err)
		return nil
	}
	n.log.Warn("a node whose history differs from the majority is set aside", event.Repair,
		"in", n.dir.Path)
	for _, p := range n.transport.Peers() {
		if p.Connected {
			peers = append(peers, p.Node.Peer)
		}
	}
	return peers
}

// forgetOldCopy removes the mark that an earlier start has left, once the node has caught up.
func (n *Node) forgetOldCopy() {
	if n.dir.IsOldCopy() && poll(n.stopping, pollPause, n.hadReplicas.Load) &&
		n.cause() == nil && !n.isOldCopy.Load() {
		_ = n.dir.UnmarkOldCopy() // a mark that stays only refuses an undo
	}
}

// finishRejoin ends a rejoin once the node has stored enough to find its peers by itself.
func (n *Node) finishRejoin() {
	if n.dir.IsRejoining() && poll(n.stopping, pollPause, n.hadReplicas.Load) {
		if err := n.dir.EndRejoin(); err != nil {
			n.fail(fmt.Errorf("data: %w", err))
		}
	}
}
