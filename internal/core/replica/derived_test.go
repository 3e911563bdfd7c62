package replica

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// damagedEngine has keys that can't be read.
type damagedEngine struct{ engine.Engine }

func (damagedEngine) NewIter(_, _ []byte) (engine.Iterator, error) { return nil, kv.ErrCorrupt }

// TestDamagedKeysAreNotCounted: damaged data does not stop the replica, and is not read
// again and again.
func TestDamagedKeysAreNotCounted(t *testing.T) {
	c := newCluster(t, 1, DefaultBounds(), ReadLease)
	defer c.close()
	n := c.nodes[0]
	n.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	r := n.replica
	sound := r.cfg.Engine
	r.cfg.Engine = damagedEngine{sound}
	if err := (derivedState{group: r.group}).load(); err != nil {
		t.Fatal(err)
	}
	if r.CountKeys() || !r.countFailed {
		t.Error("keys are counted that can't be read")
	}
	r.cfg.Engine = sound
	if r.CountKeys() {
		t.Error("the count is tried again")
	}
}

// In an import a pass creates thousands of keys, and has one call of CountKeys. If that fell
// behind, blocks would grow without a bound, and each page would walk one.
func TestCountingKeepsUpWithAnImport(t *testing.T) {
	p := newPartsTest(t)
	const passes, keysPerPass = 10, 2_000
	for pass := range uint64(passes) {
		keys := make([]string, keysPerPass)
		for i := range keys {
			keys[i] = fmt.Sprintf("%05d %d", i, pass)
		}
		p.submit(1+pass, wire.Request{Txn: putAll(keys...)})
		p.finish()
		p.replica.CountKeys()
	}
	calls := 0
	for p.replica.CountKeys() {
		calls++
	}
	keys, _ := countedKeys(p.replica)
	if keys < passes*keysPerPass || calls*countedUsual > 2*keysPerPass {
		t.Errorf("%d keys are counted, after %d more calls", keys, calls)
	}
}
