package sim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/worker"
)

// checkLeftovers checks that finished work leaks nothing: no answered request or byte
// of it is still counted, and no lock, waiter or closed watch is left. A small leak
// would reach a bound only after weeks. Nodes ask one another now and then, so it may
// take a moment. A request whose answer was lost stays until its deadline, which comes
// later if the node's clock stood still.
func (c *finalChecks) checkLeftovers() error {
	err := c.leftover()
	soonest := max(c.now, c.lastDeadline) + Time(c.cfg.stretch(time.Second))
	end := soonest
	for _, n := range c.nodes {
		end = max(end, soonest+2*n.clock.lost)
	}
	c.cfg.RoundTrip = 0 // or some node always waits for an answer
	for ; err != nil && c.now < end; err = c.leftover() {
		c.runFor(5 * time.Millisecond)
	}
	return err
}

func (c *finalChecks) leftover() error {
	for _, id := range c.order {
		n := c.nodes[id]
		for _, t := range n.threads {
			if err := cmp.Or(leftOfWork(t.worker.Load()), t.leftOfTenants()); err != nil {
				return fmt.Errorf("%v: %w", id, err)
			}
		}
		if err := n.hub.leftOfWatches(); err != nil {
			return fmt.Errorf("%v: %w", id, err)
		}
	}
	return nil
}

// leftOfWork checks that an idle worker has no leftovers.
func leftOfWork(l worker.Load) error {
	if l.Calls != 0 || l.Oracle.Waiting != 0 || l.Leases.Waiting != 0 || l.Leases.Revoking != 0 {
		return fmt.Errorf("left over: %d calls, %d wait for revisions, %d for leases, %d end",
			l.Calls, l.Oracle.Waiting, l.Leases.Waiting, l.Leases.Revoking)
	}
	for _, s := range l.Shards {
		if s.Requests != 0 || s.TxnBytes != 0 || s.Locks != 0 || s.LockWaiters != 0 {
			return fmt.Errorf("left over in %v: %d requests, %d bytes, %d locks, %d wait for locks",
				s.ID, s.Requests, s.TxnBytes, s.Locks, s.LockWaiters)
		}
	}
	return nil
}

// leftOfTenants is leftOfWork for the control planes of tenants.
func (t *thread) leftOfTenants() (err error) {
	for _, s := range t.node.c.shards.Tenants {
		if r := t.worker.Replica(s.ID); r != nil && err == nil {
			err = leftOfWork(worker.Load{Leases: t.worker.LeaseLoad(r)})
		}
	}
	return err
}

// leftOfWatches checks that the machine has only the open streams and watches.
func (h *hub) leftOfWatches() error {
	want := watch.Load{Streams: len(h.receivers)}
	for _, r := range h.receivers {
		want.Watches += len(r.(*audience).watches)
	}
	if got := h.machine.Load(); got.Streams != want.Streams || got.Watches != want.Watches ||
		got.QueueBytes < 0 || got.Slow < 0 || got.Slow > got.Watches {
		return fmt.Errorf("left over: %+v, but %d streams with %d watches are open", got,
			want.Streams, want.Watches)
	}
	return nil
}
