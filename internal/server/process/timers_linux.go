//go:build !cgo

package process

import "syscall"

// timerSlack is the number of nanoseconds by which the kernel may wake a thread late. It delays
// only timers, not a thread that waits for the network or the disk.
const timerSlack = 1_000_000

// relaxTimers has each thread set its own timer slack, which needs no capability. New threads
// inherit it. One thread of Go's runtime sleeps for only 20 µs at a time while others work, which
// would take up to a fifth of a busy node's CPU time. A short command would only end later.
func relaxTimers() {
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, timerSlack, 0)
}
