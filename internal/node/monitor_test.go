package node

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestStuckWorkerIsNamedByAllNodes(t *testing.T) {
	virtual.Test(t, testStuckWorkerIsNamedByAllNodes)
}

func testStuckWorkerIsNamedByAllNodes(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	stuck := make(chan struct{})
	release := sync.OnceFunc(func() { close(stuck) })
	defer release()
	go c.nodes[2].threads.get()[0].call(t.Context(), func(wire.Instant, *worker.Worker) { <-stuck })
	for i, n := range c.nodes {
		c.await("the finding", func() error {
			st, err := n.Status(t.Context())
			if err == nil && (!health.Findings(st.Findings).Has(3, health.WorkerStuck) ||
				st.Ready == (i == 2)) {
				err = fmt.Errorf("ready: %v, findings: %v", st.Ready, st.Findings)
			}
			return err
		})
	}
	release()
	c.awaitAll()
}

func TestHungProofKeepsCounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d disk
		var proving sync.WaitGroup
		proving.Go(func() { _ = d.prove(func() error { time.Sleep(time.Minute); return nil }) })
		for i := range int64(5) {
			time.Sleep(2 * time.Second)
			if w := d.measure(health.Writes{}); w.Waiting < 2*time.Second || d.slow.Load() != i+1 {
				t.Errorf("round %d: %+v, counted %d", i, w, d.slow.Load())
			}
		}
		proving.Wait()
		if w := d.measure(health.Writes{}); w.Waiting != 0 || w.Longest != time.Minute {
			t.Errorf("afterwards: %+v", w)
		}
	})
}

func TestEngineIsWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d disks
		if files := vfs.NewMem(); d.watchEngine(files).Unwrap() != files {
			t.Error("the engine's files are not wrapped")
		}
		d.engine.noteStall(vfs.DiskSlowInfo{Duration: time.Minute})
		for _, want := range []time.Duration{time.Minute, 0} {
			if w := d.engine.measure(health.Writes{}); w.Waiting != want {
				t.Errorf("it has waited %v, want %v", w.Waiting, want)
			}
			time.Sleep(stallReportGap)
		}
		if err := d.close(); err != nil {
			t.Error(err)
		}
	})
}
