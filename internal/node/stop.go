package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// handoverPause is the time between two checks for remaining leaderships.
const handoverPause = 20 * time.Millisecond

// handoverMax bounds how long a stopping node waits for others to take over.
func (c *Config) handoverMax() time.Duration {
	return cmp.Or(c.hooks.handoverMax, c.Timers.Beyond(max(2*time.Second, c.Timers.Election())))
}

// farewellPause is how long a former leader keeps running at least. It redirects requests
// from nodes that have no replica of the shard, and so learn of the next leader late.
const farewellPause = 100 * time.Millisecond

// A node whose disk has failed or hangs may never finish closing. After closeMax, or
// engineDownCloseMax if its engine has failed, Stop returns anyway. No data is lost,
// since the log has what the engine lacks.
const (
	closeMax           = 20 * time.Second
	engineDownCloseMax = 2 * time.Second
)

// Stop transfers the leaderships, for up to two seconds and as long as ctx allows, and
// stops everything. Waiting requests get ErrUncertain. The node can't be used
// afterwards; another call of Stop waits for the first and returns the same. The error
// may also be a failure that nobody has read from Failed. Stop returns within 20
// seconds after the transfers, even if the disk does not answer any more.
func (n *Node) Stop(ctx context.Context) error {
	n.stopOnce.Do(func() {
		if cause := n.cause(); cause != nil {
			n.log.Info(event.Stops+" by itself", event.Node, "cause", cause)
			n.monitor.announce(cause)
		} else {
			n.log.Info(event.Stops, event.Node)
		}
		closed := make(chan error, 1)
		go func() {
			n.handover(ctx)
			closed <- n.close()
		}()
		n.stopErr = n.awaitClosed(closed)
	})
	return n.stopErr
}

// awaitClosed waits for the result of close, for a limited time if the disk hangs.
func (n *Node) awaitClosed(closed <-chan error) error {
	limit := cmp.Or(n.cfg.hooks.closeMax, closeMax)
	late := time.After(n.cfg.handoverMax() + limit)
	engineDown := n.engineDown
	for {
		select {
		case err := <-closed:
			if failure := n.untaken(); failure != nil || n.hasEngineFailed() {
				return failure // which also made close fail
			}
			return err
		case <-engineDown:
			engineDown, late = nil, time.After(engineDownCloseMax)
		case <-late:
			go n.transport.Close() // frees the port, and may then wait for the disk too
			if n.hasEngineFailed() {
				return n.untaken()
			}
			return fmt.Errorf("the disk that holds %s takes longer than %v to write what is "+
				"in memory; nothing is lost, the next start takes it from the log",
				n.dir.Path, limit)
		}
	}
}

func (n *Node) handover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.handoverMax())
	defer cancel()
	hasLed := false
	for _, t := range n.threads.get() {
		for t.isNeeded(ctx) {
			hasLed = true
			if !sleep(ctx, handoverPause) {
				return
			}
		}
		hasLed = hasLed || t.hasSteppedDownLately(ctx)
	}
	if hasLed {
		sleep(ctx, farewellPause)
		n.farewell(ctx)
	}
}

// farewell waits until the other nodes know the next leaders, and have the last answers
// of this one. Otherwise a write could have an unknown outcome. Messages between two
// nodes keep their order: a node's status arrives after the requests that it sent before,
// and the next one shows that it has the answers to them.
func (n *Node) farewell(ctx context.Context) {
	allKnow := func() bool { return !n.mayBeTakenForLeader(ctx) }
	if !poll(ctx, handoverPause, allKnow) {
		return
	}
	for _, t := range n.threads.get() {
		t.call(ctx, func(wire.Instant, *worker.Worker) {}) // it has read the requests now
	}
	poll(ctx, handoverPause, allKnow)
}

// mayBeTakenForLeader asks all nodes for their status, and reports whether one still takes
// this node for the leader of a shard, or is connected and too slow to tell.
func (n *Node) mayBeTakenForLeader(ctx context.Context) bool {
	answers, err := n.askAll(ctx) // not by Statuses, which may return earlier answers
	if err != nil {
		return false
	}
	return slices.ContainsFunc(answers, func(a kv.StatusAnswer) bool {
		return errors.Is(a.Err, errSilent) || a.Err == nil && a.Node != n.self.ID &&
			slices.ContainsFunc(a.Status.Shards, func(s kv.ShardStatus) bool {
				return s.Leader == n.self.ID
			})
	})
}

// isNeeded asks the worker to transfer its leaderships, and reports whether it still
// has some, or requests to answer.
func (t *thread) isNeeded(ctx context.Context) bool {
	left := false
	t.call(ctx, func(now wire.Instant, w *worker.Worker) { left = w.Handover(now) })
	return left
}

// hasSteppedDownLately reports whether other nodes may still take the worker for a leader.
func (t *thread) hasSteppedDownLately(ctx context.Context) (lately bool) {
	t.call(ctx, func(now wire.Instant, w *worker.Worker) {
		lately = w.SteppedDownSince(now - wire.Instant(t.node.cfg.handoverMax()))
	})
	return lately
}

// close stops all goroutines, from the top down, and closes the files.
func (n *Node) close() error {
	n.stop()
	n.running.Wait()
	var errs []error
	if n.transport != nil {
		errs = append(errs, n.transport.Close())
	}
	n.endHub()
	n.threads.end()
	n.threads.background.Wait()
	close(n.stopped)
	if n.writer != nil {
		n.writer.Close()
	}
	if n.raftlog != nil {
		errs = append(errs, n.raftlog.Close())
	}
	if n.engine != nil {
		errs = append(errs, n.engine.Close())
	}
	return errors.Join(append(errs, n.disks.close(), n.dir.Close())...)
}

// AskToStop returns nil if the node may stop now (verdict.Verdict.MayStop), or else the reason.
// From the first call on, other nodes see that it wants to stop. It goes on serving.
func (n *Node) AskToStop(ctx context.Context) error {
	n.wantsToStop.Store(true)
	reports, err := n.reports(ctx)
	if err != nil {
		return err
	}
	m := n.namedMap()
	return verdict.Judge(&m, reports).MayStop(n.self.ID)
}
