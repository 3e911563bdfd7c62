//go:build unix

package process

import (
	"math"
	"syscall"
)

// filesMax returns how many files the process may have open, 0 if that is unknown.
func filesMax() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0
	}
	return int(min(uint64(limit.Cur), math.MaxInt32))
}
