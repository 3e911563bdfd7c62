package node

import (
	"context"
	"errors"
	"iter"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/net/transport"
)

// pairsOf yields so many pairs of a KiB.
func pairsOf(n int) iter.Seq2[transport.Pair, error] {
	return func(yield func(transport.Pair, error) bool) {
		for range n {
			if !yield(transport.Pair{Key: make([]byte, 24), Value: make([]byte, 1000)}, nil) {
				return
			}
		}
	}
}

// All snapshots together keep to the limit, and a node that stops does not wait for
// them.
func TestSnapshotRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSnapshotThrottle(1 << 20)
		began := time.Now()
		var running sync.WaitGroup
		for range 2 {
			running.Go(func() {
				got := 0
				for _, err := range p.limit(t.Context(), pairsOf(10<<10)) {
					if err != nil {
						t.Error(err)
					}
					got++
				}
				if got != 10<<10 {
					t.Errorf("%d pairs", got)
				}
			})
		}
		running.Wait()
		if took := time.Since(began); took < 19*time.Second || took > 21*time.Second {
			t.Errorf("20 MiB at 1 MiB/s took %v", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began = time.Now()
		err := error(nil)
		for _, err = range p.limit(ctx, pairsOf(10<<10)) {
			continue
		}
		if took := time.Since(began); took > 4*time.Second || !errors.Is(err, ctx.Err()) {
			t.Errorf("it ended after %v: %v", took, err)
		}
	})
}

func TestInstallsAreFollowedByAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for took, pause := range map[time.Duration]time.Duration{
			64 * time.Millisecond: 36 * time.Millisecond, time.Minute: 62500 * time.Microsecond,
		} {
			throttle, began := newSnapshotThrottle(0), time.Now()
			time.AfterFunc(took, throttle.beginInstall())
			throttle.beginInstall()
			if waited := time.Since(began); waited != took+pause {
				t.Errorf("after an installation of %v, the next one waited for %v", took, waited)
			}
		}
	})
}
