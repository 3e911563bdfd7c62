package placement

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestLostShardBesideItsTenant(t *testing.T) {
	shop := Settings{Name: "shop"}
	m := Map{System: Shard{Catalog: 1}, Tenants: []Shard{
		{ID: kv.FirstTenant, Tenant: &Tenant{Settings: shop, State: Serving}},
		{ID: kv.FirstTenant + 1, Tenant: &Tenant{Settings: shop, Lost: true}},
	}}
	if lost := m.TenantsStatus(nil).Lost; !slices.Equal(lost, []string{"recovered-1000002"}) {
		t.Errorf("the status calls %q lost", lost)
	}
}
