package verdict

import (
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestReadiness(t *testing.T) {
	// Each case changes a node that has just started, with the shards 0 to 2. The last is new.
	type change = func(*Self)
	hadAll := func(r *Self) { r.HadAll = true }
	confirmed := func(r *Self) { r.MapConfirmed = true }
	lacksNew := func(r *Self) { r.Replicas = r.Replicas[:2] }
	newElects := func(r *Self) { r.Replicas[2].Leader = 0 }
	oldElects := func(r *Self) { r.Replicas[1].Leader = 0 }
	silent := func(r *Self) { r.Replicas[1].Replicas = []kv.ReplicaStatus{{}, {Silent: true}} }
	noSystem := func(r *Self) { r.Map.System.Nodes, r.Replicas = nil, r.Replicas[1:] }
	at := []byte("\xff")
	plansSplit := func(r *Self) { r.Map.Shards[1].Split = &placement.Split{At: at, Child: 3} }
	hasSplit := func(r *Self) { r.Replicas[2].End = at }
	overdue := func(r *Self) { r.TenantsOverdue = true }
	tenant := func(st kv.ShardStatus) change {
		return func(r *Self) {
			st.ID = kv.FirstTenant
			r.Map.Tenants = []placement.Shard{{ID: st.ID, Nodes: []kv.NodeID{1}}}
			r.Replicas = append(r.Replicas, st)
		}
	}
	down, empty := tenant(kv.ShardStatus{Applied: 9}), tenant(kv.ShardStatus{Joining: true})
	behind := tenant(kv.ShardStatus{Applied: 9, Leader: 2, Joining: true})
	emptied := func(r *Self) { r.WasEmptied, r.Lacking = true, []kv.ShardID{7} }
	uncompared := func(r *Self) { r.IsUncompared = true }
	hangs := func(r *Self) { r.Faults = health.Findings{{Node: 1, Unready: true, Cause: "hangs"}} }
	for name, c := range map[string]struct {
		changes       []change
		waiting       string
		hasAll, lacks bool
	}{
		"complete":          {nil, "", true, false},
		"lacks a shard":     {[]change{lacksNew}, "the data of shard 2", false, true},
		"lacks it later":    {[]change{lacksNew, hadAll}, "", true, false},
		"new shard elects":  {[]change{newElects, hadAll}, "", true, false},
		"old shard elects":  {[]change{oldElects, hadAll}, "leaders of shard 1", false, false},
		"no quorum":         {[]change{silent}, "a majority of the nodes of shard 1", true, false},
		"map may be old":    {[]change{noSystem}, "the leader of shard 0", false, false},
		"map is confirmed":  {[]change{noSystem, confirmed}, "", true, false},
		"split is planned":  {[]change{plansSplit}, "", true, false},
		"map lacks a child": {[]change{plansSplit, hasSplit}, "the data of shard 3", false, false},
		"was emptied":       {[]change{emptied, uncompared}, "copies of shard 7", true, false},
		"is uncompared":     {[]change{uncompared}, WaitingForComparison, true, false},
		"has a fault":       {[]change{uncompared, hangs}, "of a fault: hangs", true, false},
		"tenant elects":     {[]change{down}, "leaders of shard 1000001", false, false},
		"tenant stays down": {[]change{down, overdue}, "", true, false},
		"tenant goes down":  {[]change{down, hadAll}, "", true, false},
		"tenant is empty":   {[]change{empty, overdue}, "shard 1000001", false, false},
		"tenant is behind":  {[]change{behind, overdue}, "data of shard 1000001", false, false},
	} {
		m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 2, Replicas: 1}.Build()
		if err != nil {
			t.Fatal(err)
		}
		r := &Self{
			ID: 1, Map: &m, HasLeader: true, IsNew: func(id kv.ShardID) bool { return id == 2 },
			Replicas: []kv.ShardStatus{{Leader: 1}, {ID: 1, Leader: 1}, {ID: 2, Leader: 1}},
		}
		for _, change := range c.changes {
			change(r)
		}
		v := JudgeSelf(r)
		if !strings.Contains(v.Waiting, c.waiting) || (v.Waiting == "") != (c.waiting == "") ||
			v.HasAll != c.hasAll || r.LacksReplicas() != c.lacks {
			t.Errorf("%s: %+v, lacks replicas: %v", name, v, r.LacksReplicas())
		}
	}
}
