package follow

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// fencedEtcd has the leases 1 to 3, which it renews and never revokes.
type fencedEtcd struct {
	Source
	renewedAt [4]time.Time
	term      uint64
}

func (e *fencedEtcd) Head(context.Context, kv.Revision) (Head, error) {
	return Head{Term: e.term}, nil
}

func (*fencedEtcd) Range(context.Context, kv.RangeRequest) (kv.RangeResponse, error) {
	return kv.RangeResponse{}, nil
}

func (*fencedEtcd) Leases(context.Context) (kv.LeaseList, error) {
	return kv.LeaseList{IDs: []kv.LeaseID{1, 2, 3}}, nil
}

func (e *fencedEtcd) LeaseTimeToLive(_ context.Context, id kv.LeaseID, _ bool) (kv.Lease, error) {
	return kv.Lease{ID: id, TTL: int64(12 - time.Since(e.renewedAt[id]).Seconds())}, nil
}

func newFencedEtcd() (*fencedEtcd, *Store) {
	now, s := time.Now(), &Store{cfg: Config{Runtime: sched.RealTime{}}}
	s.cfg.Renewed = func(context.Context) []kv.LeaseID { return s.Renewed() }
	return &fencedEtcd{renewedAt: [4]time.Time{1: now, now, now}}, s
}

func TestDryRunFindsDirectRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, s := newFencedEtcd()
		l := link{Source: e, store: s, record: &record{}}
		found, err := l.findClients(t.Context(), func() error {
			time.Sleep(3500 * time.Millisecond)
			e.renewedAt[1], e.renewedAt[2] = time.Now(), time.Now()
			s.renewals.add(kv.Lease{ID: 2, TTL: 12}, time.Now())
			return nil
		})
		if err != nil || found.Leases != 2 || found.Watches != nil ||
			!slices.Equal(found.IDs, []string{"0000000000000001"}) {
			t.Errorf("%+v, %v", found, err)
		}
	})
}

func TestRenewalBehindFenceCountsUntilTheLeaseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, s := newFencedEtcd()
		d := driver{Store: s}
		for i, want := range []int{0, 1, 1, 1, 0} {
			if i == 1 {
				e.renewedAt[1] = time.Now()
			}
			if got := d.renewedBehindFence(t.Context(), e); got != want {
				t.Errorf("look %d finds %d, want %d", i, got, want)
			}
			time.Sleep(renewalsPause)
		}
	})
}

// oldEtcd is a fencedEtcd that can be stopped.
type oldEtcd struct {
	*fencedEtcd
	fence   fenceID
	stopped error
}

func (e *oldEtcd) Alarms(context.Context) ([]kv.Alarm, error) {
	return []kv.Alarm{e.fence.alarm()}, e.stopped
}

func (e *oldEtcd) Peek(context.Context, kv.RangeRequest) (kv.RangeResponse, error) {
	return kv.RangeResponse{}, e.stopped
}

type leadingNode struct{ Node }

func (leadingNode) Standing() kv.Standing { return kv.Standing{Node: 1, Leader: 1} }

func TestStoppedSourceEndsTheFindingOfRenewals(t *testing.T) {
	suite.SkipUnlessLong(t)
	synctest.Test(t, func(t *testing.T) {
		e, s := newFencedEtcd()
		r := &record{Source: []string{"etcd"}, Fence: newFence(1, 1), Left: kv.SourceFenced}
		old, d := &oldEtcd{fencedEtcd: e, fence: r.Fence}, driver{Store: s}
		s.Node, s.clients.open = leadingNode{}, []*client{{Source: old}}
		s.known.Store(r)
		look := func() []kv.Finding {
			time.Sleep(renewalsPause)
			e.renewedAt[1] = time.Now()
			if err := d.observe(t.Context(), r); err != nil {
				t.Fatal(err)
			}
			answers := []kv.StatusAnswer{{Status: kv.Status{Follow: s.status(r)}}}
			return slices.DeleteFunc(verdict.Judge(nil, placement.NewReports(answers)).Findings,
				func(f kv.Finding) bool { return !strings.HasPrefix(string(f.Kind), "source_") })
		}
		look()
		if found := look(); len(found) != 1 || found[0].Kind != verdict.SourceInUse ||
			!strings.Contains(found[0].Remedy, "Stop the old source") {
			t.Fatalf("the findings are %v", found)
		}
		old.stopped = kv.ErrStopped
		if found := look(); len(found) > 0 {
			t.Errorf("after the stop the findings are %v", found)
		}
	})
}

func TestElectionIsNoRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, s := newFencedEtcd()
		d := driver{Store: s}
		for i, look := range []struct {
			term uint64
			want int
		}{{1, 0}, {2, 0}, {2, 1}} {
			e.term, e.renewedAt[1] = look.term, time.Now()
			if got := d.renewedBehindFence(t.Context(), e); got != look.want {
				t.Errorf("look %d finds %d, want %d", i, got, look.want)
			}
			time.Sleep(renewalsPause)
		}
	})
}

// crowdedEtcd has many leases, and counts their reads.
type crowdedEtcd struct {
	fencedEtcd
	reads atomic.Int64
}

func (*crowdedEtcd) Leases(context.Context) (list kv.LeaseList, _ error) {
	for id := range kv.LeaseID(2 * leasesSampled) {
		list.IDs = append(list.IDs, id)
	}
	return list, nil
}

func (e *crowdedEtcd) LeaseTimeToLive(context.Context, kv.LeaseID, bool) (kv.Lease, error) {
	e.reads.Add(1)
	return kv.Lease{}, nil
}

func TestLooksBehindFenceBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const seconds = 3600
		e, d := new(crowdedEtcd), driver{Store: New(nil, Config{Runtime: sched.RealTime{}})}
		for range seconds {
			d.renewedBehindFence(t.Context(), e)
			time.Sleep(time.Second)
		}
		if rate := e.reads.Load() / seconds; rate < 10 || rate > 15 {
			t.Errorf("%d reads a second", rate)
		}
	})
}
