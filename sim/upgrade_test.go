package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
)

// upgrading returns a run that asks for what earlier releases lack, from its first moment on.
func upgrading(from int) Config {
	cfg := Random(uint64(from))
	cfg.UpgradeFrom = from
	cfg.Shape, cfg.Sizes = Shape{Nodes: 4, Workers: 1, Shards: 3, Replicas: 3}, ampleSizes()
	cfg.Load = Load{
		Clients: 6, Bankers: 3, Clearers: 1, LeaseHolders: 3, Keys: 12,
		Length: 6 * time.Second, Think: 60 * time.Millisecond,
	}
	cfg.Faults = Faults{}
	cfg.Faults.Split = 2 * time.Second
	cfg.Tenants = Tenants{Most: 1, Change: 300 * time.Millisecond}
	return cfg
}

func TestUpgrades(t *testing.T) {
	for from, old := range releases {
		r := run(t, upgrading(from))
		if r.Err != nil {
			t.Errorf("from %s: %s", old.name, printable(r.Err.Error()))
		}
		if r.Faults[FaultUpgrade] != r.Config.Shape.Nodes || len(r.Tenants) == 0 {
			t.Errorf("from %s: %d upgrades, %d tenants",
				old.name, r.Faults[FaultUpgrade], len(r.Tenants))
		}
	}
}

// A node that tells too high a level gets what it would get if a gate were missing.
func TestUnknownFeatureFailsTheRun(t *testing.T) {
	for from, old := range releases {
		level := old.level
		old.level = feature.Current
		err := run(t, upgrading(from)).Err
		old.level = level
		if !strings.Contains(fmt.Sprint(err), "runs "+old.name+", and gets") {
			t.Errorf("from %s: %v", old.name, err)
		}
	}
}
