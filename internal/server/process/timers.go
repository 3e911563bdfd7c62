package process

import (
	"os"
	"path/filepath"
)

// timerSlack is the number of nanoseconds by which the kernel may wake a thread late.
// It delays only timers, not a thread that waits for the network or the disk.
const timerSlack = "1000000"

// relaxTimers makes the kernel wake a server's threads less often. One thread of Go's
// runtime sleeps for only 20 µs at a time while others work, which takes up to a fifth
// of a busy node's CPU time. New threads inherit the timer slack of their creator.
//
// Without the capability SYS_NICE a process can only set the timer slack of the calling
// thread. On systems other than Linux this does nothing.
func relaxTimers() {
	threads, _ := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		_ = os.WriteFile(filepath.Join("/proc", t.Name(), "timerslack_ns"), []byte(timerSlack), 0)
	}
}
