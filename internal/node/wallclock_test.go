package node

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// Of two nodes, neither can tell whose clock has jumped.
func TestNoTimesWhileClocksDiffer(t *testing.T) { virtual.Test(t, testNoTimesWhileClocksDiffer) }

func testNoTimesWhileClocksDiffer(t *testing.T) {
	c := newTestCluster(t, 2, 1, DurabilityOS)
	c.awaitAll()
	var ahead atomic.Int64
	c.stop(1)
	c.configs[1].hooks.wallOffset = func() time.Duration { return time.Duration(ahead.Load()) }
	c.start(1)
	for _, offset := range []time.Duration{0, time.Hour, 0} {
		ahead.Store(int64(offset))
		c.await("an offset of "+offset.String(), func() error {
			a, _ := c.nodes[0].LastAssigned(t.Context())
			b, _ := c.nodes[1].LastAssigned(t.Context())
			if c.nodes[0].Findings().Has(2, health.ClocksDiffer) != (offset != 0) {
				return errors.New("the findings don't follow the clock")
			} else if (a+b == 0) != (offset != 0) {
				return errors.New("the recording of times does not follow the clock")
			}
			return nil
		})
	}
}
