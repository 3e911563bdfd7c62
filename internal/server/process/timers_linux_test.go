package process

import (
	"runtime"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAllThreadsHaveTimerSlack(t *testing.T) {
	const threads = 20
	relaxTimers()
	var locked, ended sync.WaitGroup
	locked.Add(threads)
	for range threads {
		ended.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
			if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); slack != 1e6 {
				t.Errorf("a thread has %d ns, %v", slack, err)
			}
		})
	}
	ended.Wait()
}
