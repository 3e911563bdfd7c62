package overview_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

func TestThousandTenants(t *testing.T) {
	for _, c := range []struct {
		change          func(st *kv.Status, tenants []kv.ShardStatus)
		want            string
		survives, brief int
	}{
		{func(*kv.Status, []kv.ShardStatus) {}, "[] []", 1, 0},
		{func(st *kv.Status, tenants []kv.ShardStatus) {
			tenants[7].Joining = st.Node == 3
		}, "[not all copies are known to be up to date", 0, 0},
		{func(_ *kv.Status, tenants []kv.ShardStatus) {
			tenants[7].NoSpace = true
		}, "[] [puts are refused for tenant t7:", 1, 1},
		{func(_ *kv.Status, tenants []kv.ShardStatus) {
			for i := range tenants {
				tenants[i].Leader, tenants[i].Replicas = 0, nil
			}
		}, "[tenants t0, t1, t2, t3, t4, t5 and 994 more can't be read", 0, 20},
		{func(st *kv.Status, _ []kv.ShardStatus) {
			st.Shards, st.Tenants.Unreached = st.Shards[:1001], []string{"t5", "t999"}
		}, "[no node that answers has a replica of tenant t999]", 0, 0},
		{func(st *kv.Status, _ []kv.ShardStatus) {
			st.Shards = append(st.Shards[:1], st.Shards[2:]...)
		}, "[some shards are on none of the nodes", 0, 0},
	} {
		answers := threeNodes()
		for i := range answers {
			st := &answers[i].Status
			for st.MapVersion = 2; st.Tenants.Count < 1000; st.Tenants.Count++ {
				s, number := st.Shards[1], st.Tenants.Count
				s.ID, s.Tenant = kv.FirstTenant+kv.ShardID(number), fmt.Sprint("t", number)
				st.Shards = append(st.Shards, s)
			}
			c.change(st, st.Shards[2:])
		}
		v := overview.Merge(answers)
		v.KeepTenantsInTrouble(20)
		got, brief := fmt.Sprint(v.Troubles, v.Warnings), len(v.TenantShards())
		if !strings.HasPrefix(got, c.want) || v.Survives != c.survives || brief != c.brief ||
			v.Serves != (c.survives > 0 || strings.Contains(c.want, "up to date")) {
			t.Errorf("want %q: got %q, survives %d, lists %d", c.want, got, v.Survives, brief)
		}
	}
}
