package node

import (
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// roughClock tells the time of the node's clock without a system call, for the deadlines of
// requests. It is behind after the machine was suspended, until the next set. So leases must
// not rely on it.
type roughClock struct {
	// offset is the node's time less the time since processStart.
	offset atomic.Int64
}

var processStart = time.Now()

// set takes the time that was just read from the node's clock.
func (c *roughClock) set(now wire.Instant) {
	c.offset.Store(int64(now) - int64(time.Since(processStart)))
}

func (c *roughClock) now() wire.Instant {
	return wire.Instant(c.offset.Load() + int64(time.Since(processStart)))
}
