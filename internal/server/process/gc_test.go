package process

import (
	"runtime"
	"testing"
	"time"
)

func TestRoomOfHeap(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		live, scanned uint64
		rate          float64
		want          int
	}{
		"empty":            {0, 0, 0, 600},
		"pointers":         {300 * mib, 300 * mib, 0, 100},
		"some buffers":     {16 * mib, 4 * mib, 100 * mib, 100},
		"long values":      {16 * mib, 4 * mib, 250 * mib, 200},
		"very long values": {16 * mib, 4 * mib, 4000 * mib, 400},
		"many callers":     {100 * mib, 35 * mib, 100 * mib, 50},
		"half buffers":     {400 * mib, 200 * mib, 0, 50},
		"all buffers":      {400 * mib, 8 * mib, 0, 15},
		"a large cache":    {4000 * mib, 8 * mib, 0, 30},
	} {
		if got := roomPercent(c.live, c.scanned, c.rate); got != c.want {
			t.Errorf("%s: %d %%, want %d", name, got, c.want)
		}
	}
}

func TestAfterCollections(t *testing.T) {
	called := make(chan struct{}, 1)
	afterCollections(func() {
		select {
		case called <- struct{}{}:
		default:
		}
	})
	for calls, deadline := 0, time.Now().Add(time.Minute); calls < 3; {
		runtime.GC()
		select {
		case <-called:
			calls++
		default:
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d calls", calls)
		}
	}
}
