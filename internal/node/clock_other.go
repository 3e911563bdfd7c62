//go:build !linux

package node

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

var clockStart = time.Now()

// readClock reads Go's monotonic clock. It may stop while the machine is suspended, which only
// ReadLease minds.
func readClock() wire.Instant { return wire.Instant(time.Since(clockStart)) + 1 }
