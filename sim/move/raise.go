package move

import (
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// RunRaise gives a cluster with tenants the map that a restore or a plan writes, and strikes its
// nodes while they raise the revisions. It checks that:
//
//  1. No node that has this map serves a tenant below the revision of the time.
//  2. Each tenant keeps its keys, and is compacted only after a restore.
//  3. No second leader compacts what clients have written after the raise.
//  4. After a recovery, a tenant that is down holds up no other.
func RunRaise(seed uint64) Result { return simulate(seed, (*world).raise) }

func (w *world) raise() {
	s, tenants := w.foundSide("a", nil), []string{tenancy.DefaultName, "first", "second"}
	r := &standbyRun{w: w, primary: s}
	for _, name := range tenants[1:] {
		s.createNamed(name)
	}
	for _, name := range tenants {
		s.eventually("a key of the backup", func(p *process) error { return r.put(p, name) })
	}
	recovered := w.oneIn(2)
	if recovered && w.oneIn(2) {
		s.down = "second"
	}
	s.askForRaise(recovered)
	w.spawn(nil, w.strikeNowAndThen)
	first := map[string]kv.Revision{}
	for _, name := range tenants {
		if name == s.down { // the others have served without it
			s.down = ""
		}
		keys, at := s.keysOf(name)
		first[name] = at
		if len(keys) == 0 || at < kv.RevisionOfTime(asToday(time.Unix(0, 0))) {
			w.failf("%s serves %d keys at %v", name, len(keys), at)
		}
		s.eventually("a write after the raise", func(p *process) error { return r.put(p, name) })
	}
	w.sleep(w.upTo(5 * time.Second))
	for _, name := range tenants {
		s.requireHistoryFrom(name, first[name], recovered)
	}
}

// asToday moves a simulated time, which begins in 1970, to where it gives revisions.
func asToday(t time.Time) time.Time { return t.AddDate(60, 0, 0) }

// askForRaise returns once all nodes have had a map that asks for a raise, as at a first start.
func (s *side) askForRaise(recovered bool) {
	raise := &placement.Raise{Recovered: recovered}
	s.w.withoutFaults(func() {
		s.w.eventually("the map of a restore", func() error {
			return s.onHost(func(h *host) error {
				return h.ChangeMap(s.w.ctx, func(m *placement.Map) (placement.Map, error) {
					next := *m
					if next.System.Gap.Until == 0 { // the gap outlasts the raise
						next.System.Epoch++
						next.System.Gap.Until = 1
						next.System.Restored = &placement.Restored{Raise: raise}
					}
					return next, nil
				})
			})
		})
		for _, p := range s.processes {
			s.w.await(forever, func() bool { return p.tenants.ShardMap().System.Gap.Until != 0 })
		}
	})
}

func (s *side) requireHistoryFrom(tenant string, first kv.Revision, recovered bool) {
	s.eventually("the history of "+tenant, func(p *process) error {
		store, err := p.tenantNamed(tenant)
		if err != nil {
			return err
		}
		_, below := store.Range(s.w.ctx, kv.RangeRequest{Revision: first - 1})
		if _, err = store.Range(s.w.ctx, kv.RangeRequest{Revision: first}); err == nil {
			err = errorUnless(recovered && below == nil ||
				!recovered && errors.Is(below, kv.ErrCompacted), "below %v: %v", first, below)
		}
		return err
	})
}

// BumpRevision implements kv.Store.
func (p *process) BumpRevision(_ context.Context, rev kv.Revision) (kv.Revision, error) {
	return rev, p.do(worker.Request{BumpTo: rev}).Err
}
