package node

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// readClock reads CLOCK_BOOTTIME. Unlike Go's monotonic clock, it also runs while the
// machine is suspended, so that leases expire meanwhile.
func readClock() wire.Instant {
	var ts unix.Timespec
	// An ordinary system call would wake the runtime's monitor thread.
	_, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME,
		uintptr(unsafe.Pointer(&ts)), 0)
	if err != 0 {
		panic(fmt.Sprintf("node: the clock can't be read: %v", err))
	}
	return wire.Instant(ts.Nano())
}
