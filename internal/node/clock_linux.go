package node

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// readClock reads CLOCK_BOOTTIME. Unlike Go's monotonic clock, it also runs while the
// machine is suspended, so that leases expire meanwhile.
func readClock() wire.Instant {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(fmt.Sprintf("node: the clock can't be read: %v", err))
	}
	return wire.Instant(ts.Nano())
}
