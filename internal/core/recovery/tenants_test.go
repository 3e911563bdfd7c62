package recovery

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

func TestEachTenantIsRecoveredByItself(t *testing.T) {
	const (
		whole = kv.FirstTenant + iota
		behind
		lost
		removed
		missed
	)
	reports := reportsOf(t,
		replicas{at(1, "-m", 5), at(2, "m-", 5), at(whole, "-", 7), at(removed, "-", 9)},
		replicas{at(whole, "-", 7), at(behind, "-", 8), at(missed, "-", 2)})
	for _, r := range reports {
		r.LastShard, r.LastTenant = 2, missed
		r.Map.System.LastTenant, r.Map.System.Shared = removed, true
		for i, name := range []string{"whole", "behind", "lost"} {
			s := placement.RecoveredTenant(whole+kv.ShardID(i), []kv.NodeID{1, 2, 3})
			s.Tenant.Name, s.Tenant.Founders = name, placement.NewDescriptor(s).Replicas
			r.Map.Tenants = append(r.Map.Tenants, s)
		}
	}
	p, err := NewPlan(reports, []string{"n3"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	got := []string{describe(p)}
	for _, s := range p.Tenants {
		tenant := p.Map.Shard(s.Shard).Tenant
		got = append(got, fmt.Sprintf("%s %v %x", tenant.Name, s.VotingNodes(), int64(s.Revision)))
		if !replica.HasOwnRevisions(&s.Descriptor) || tenant.Founders != nil {
			t.Errorf("%+v, %+v", s, tenant)
		}
	}
	want := []string{
		"s1 -m [n1] behind, s2 m- [n1] behind", "whole [n1 n2] 100000007",
		"behind [n2] 100000008",
		"lost [n1 n2] 10100000000", "recovered-1000005 [n2] 100000002",
	}
	if !slices.Equal(got, want) || p.Map.HasRemoved(lost) || !p.Map.HasRemoved(missed+1) {
		t.Errorf("got  %q\nwant %q\nlast tenant %v", got, want, p.Map.System.LastTenant)
	}
}

// A claim counts if the system shard's log has its end, and its own shard has its seal.
func TestClaimIsRecovered(t *testing.T) {
	for _, test := range []struct {
		logged bool
		fence  uint64
		want   string
	}{
		{true, 1, "lost false, adoptable false, 0 warnings, 1 due"},
		{true, 0, "lost true, adoptable false, 0 warnings, 0 due"},
		{false, 1, "lost true, adoptable true, 1 warnings, 0 due"},
		{false, 0, "lost true, adoptable false, 1 warnings, 0 due"},
		{true, 99, "lost false, adoptable false, 1 warnings, 1 due"}, // of a lost map
	} {
		claimed := at(kv.FirstTenant, "-", 7)
		claimed.Fence = test.fence
		reports := reportsOf(t, replicas{at(1, "-m", 5), at(2, "m-", 5), claimed})
		r, s := reports[0], placement.RecoveredTenant(kv.FirstTenant, []kv.NodeID{1, 2, 3})
		e := s.Tenant
		e.State, e.Job, e.Prefix, e.Sealed = placement.Switching, 1, []byte("/a/"), true
		r.Map.Tenants, r.Map.System.LastTenant = []placement.Shard{s}, s.ID
		if next, _ := tenancy.Commit(s.ID, tenancy.Outcome{Claimed: 7})(&r.Map); test.logged {
			next, _ = tenancy.Cleared(e.ID)(&next)
			r.Logged = &next
		}
		p, err := NewPlan(reports, []string{"n2", "n3"}, 0)
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("lost %t, adoptable %t, %d warnings, %d due",
			tenancy.Current(&p.Map, e.Name).Tenant.Lost, tenancy.Adoptable(&p.Map, e.Name) != nil,
			len(p.Warnings), len(tenancy.Step(&p.Map, new(tenancy.Demand))))
		if got != test.want {
			t.Errorf("%+v: %s", test, got)
		}
	}
}

func TestRevivedShardThatMissedASplitIsRefused(t *testing.T) {
	revived := at(1, "-m", 5)
	revived.Replicas = revived.Replicas[:1]
	r := reportsOf(t, replicas{revived})[0]
	for missed, want := range []error{nil, kv.ErrInvalid} {
		r.Map.Shard(1).Epoch = revived.RangeEpoch + uint64(missed)
		if _, _, err := ResumedMap(r, &r.Map); !errors.Is(err, want) {
			t.Errorf("after %d splits: %v", missed, err)
		}
	}
}

func TestLaterTenantsNeedNoPlan(t *testing.T) {
	e := memory.New()
	if _, err := replica.Found(e, at(kv.FirstTenant, "-", 1).Descriptor); err != nil {
		t.Fatal(err)
	}
	later, earlier := CheckApplied(e, idsSkipped, 0), CheckApplied(e, idsSkipped, kv.FirstTenant)
	if later != nil || !errors.Is(earlier, kv.ErrInvalid) {
		t.Errorf("from after the plan: %v; from before: %v", later, earlier)
	}
}

func TestStandbyKeepsItsRevisions(t *testing.T) {
	for _, isPromoted := range []bool{false, true} {
		reports := reportsOf(t, replicas{at(1, "-", 5), at(kv.FirstTenant, "-", 7)})
		r := reports[0]
		r.LastTenant = kv.FirstTenant
		for i := range r.Replicas {
			r.Replicas[i].Follows = r.Replicas[i].Shard != kv.SystemShard || !isPromoted
		}
		p, err := NewPlanAlone(r, 0)
		if err != nil {
			t.Fatal(err)
		}
		hasGap := p.Map.System.Gap != placement.Gap{}
		if p.Shards[1].Follows == isPromoted || hasGap != isPromoted || p.Tenants[0].Revision != 0 {
			t.Errorf("promoted %v: %+v, with a gap: %v", isPromoted, p.All(), hasGap)
		}
		if shards := r.Following(); shards[1] == isPromoted || !shards[kv.FirstTenant] {
			t.Errorf("promoted %v: without a plan, %v follow", isPromoted, shards)
		}
	}
}
