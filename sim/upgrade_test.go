package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// upgrading returns a run that uses most kinds of log entries, from its first moment on.
func upgrading() Config {
	cfg := Random(3)
	cfg.Upgrade = true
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

func TestUpgrade(t *testing.T) {
	r := run(t, upgrading())
	if r.Err != nil {
		t.Error(printable(r.Err.Error()))
	}
	if r.Faults[FaultUpgrade] != r.Config.Shape.Nodes || len(r.Tenants) == 0 {
		t.Errorf("%d upgrades, %d tenants", r.Faults[FaultUpgrade], len(r.Tenants))
	}
}

// A release that knows fewer kinds of entries gets what it would get if a gate were missing.
func TestUnknownFeatureFailsTheRun(t *testing.T) {
	defer func(known release) { *previous = known }(*previous)
	previous.entryKindMax = 10
	err := run(t, upgrading()).Err
	if !strings.Contains(fmt.Sprint(err), "runs "+previous.name+", and gets") {
		t.Error(err)
	}
}
