package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// TestFirstUseBarsDowngrade grants a lease with a negative ID while a node is down. From then on
// 0.3.0 must find no directory that it opens, and no peer that admits it.
func TestFirstUseBarsDowngrade(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	const format030 = 4
	old := &wire.Hello{Formats: wire.Formats{Min: 1, Max: format030}}
	barred := func(i int) error {
		desc, err := datadir.ReadDescription(vfs.Default, c.configs[i].Dir)
		refusal := c.nodes[i].checkRelease(old)
		if err != nil || desc.Format <= format030 || refusal == nil ||
			!strings.Contains(refusal.Error(), feature.NegativeLeases.Release()) {
			return errors.Join(fmt.Errorf("n%d has %+v", i+1, desc), err, refusal)
		}
		return nil
	}
	grantAndPut(t, c.nodes[1])
	if barred(1) == nil {
		t.Error("a positive ID bars the downgrade")
	}
	c.stop(2)
	grant := kv.LeaseGrantRequest{ID: -7, TTL: 60}
	if _, err := c.nodes[1].LeaseGrant(t.Context(), grant); err != nil {
		t.Fatal(err)
	}
	if err := barred(1); err != nil {
		t.Error(err)
	}
	c.start(2)
	c.await("the new format", func() error { return errors.Join(barred(0), barred(2)) })
}

// TestDirectoryAloneBarsDowngrade has the state after a restore: the map lacks the format.
func TestDirectoryAloneBarsDowngrade(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	old := &wire.Hello{Formats: wire.Formats{Min: 1, Max: 1}}
	for _, f := range []feature.Feature{feature.MapChanges, feature.NegativeLeases} {
		if err := c.nodes[0].dir.RaiseFormat(f.Format()); err != nil {
			t.Fatal(err)
		}
		if err := c.nodes[0].checkRelease(old); (err == nil) != f.In(feature.Level020) {
			t.Errorf("0.2.0 connects after %v: %v", f, err)
		}
	}
	c.await("the format in the map", func() error {
		if got := c.nodes[0].shards.Map().Format(); got != feature.NegativeLeases.Format() {
			return fmt.Errorf("it is %d", got)
		}
		return nil
	})
}
