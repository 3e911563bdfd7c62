package lifecycle

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// A restored founder that is late must not take the backup's tenants for a change of the cluster.
func TestRestoredTenantsAreNoChange(t *testing.T) {
	restored := &placement.Map{
		Tenants: []placement.Shard{{ID: kv.FirstTenant, Nodes: []kv.NodeID{1}}},
	}
	var m Machine
	m.cfg.First, m.desc.Origin = &placement.Map{}, "a backup"
	m.state.Map, m.state.Self.ID = restored, 1
	if m.shardsChanged(&Report{Map: restored}) {
		t.Error("the restored map counts as changed")
	}
	if !m.shardsChanged(&Report{Map: m.cfg.First}) {
		t.Error("a map without the tenant counts as unchanged")
	}
}
