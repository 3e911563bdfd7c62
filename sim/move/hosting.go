package move

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/sim"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
)

// RunHosting simulates a cluster whose tenants are claimed, replaced, released, created, changed
// and deleted, all at once, while shards split and merge. It checks that:
//
//  1. Each transaction takes effect on all of its keys or on none, also across a prefix's border.
//  2. No acknowledged write is lost, no refused one appears, and no read is stale.
//  3. A watch that resumes in a new tenant misses and repeats nothing.
//  4. No lease ends early, and no key outlives its lease.
//  5. Once the faults stop, no job is left, and the default tenant has no key of another.
//  6. No job undoes a change of a tenant's limits.
//
// Odd seeds also lose a quorum at any moment, and recover: see recoverAndCheck.
func RunHosting(seed uint64) Result {
	return simulate(seed, func(w *world) {
		r := &hostingRun{w: w, hosts: make([]*host, 4), lists: map[string]*list{}}
		r.served, r.given = map[kv.ShardID]bool{}, map[kv.ShardID]bool{}
		r.cluster = &cluster{w: w, name: "h", started: r.startHost, recovers: seed%2 == 1}
		r.operate()
	})
}

type hostingRun struct {
	w *world
	*cluster
	hosts []*host
	// used are the prefixes that have users.
	used    []string
	lists   map[string]*list
	appends []*appendOp
	// stopping ends the clients and the operators.
	stopping bool
	// In a faultless run, no job may time out.
	faultless bool
	disaster
}

// The clients of leased hold leases, and the tenant of replaced gets new shards. The keys and the
// users of fleeting come and go, so it passes between the tenants again and again.
const (
	leased   = "/a/"
	replaced = "/b/"
	fleeting = "/e/"
)

var borders = []string{leased + "1", "/x/", replaced + "1"}

func (r *hostingRun) operate() {
	w, layout := r.w, placement.Layout{Nodes: []kv.NodeID{1, 2, 3, 4}, Replicas: 3}
	for _, key := range borders[:w.rng.IntN(3)] {
		layout.SplitAt = append(layout.SplitAt, []byte(key))
	}
	layout.Shards = 1 + len(layout.SplitAt)
	r.build(layout)
	r.delayAtRandom()
	for _, name := range []string{"a", "b"} {
		r.eventually("a first key", func(p *process) error { return putOwner(p, name) })
	}
	w.calm = w.oneIn(4)
	if r.faultless = w.calm && !r.recovers; r.recovers {
		r.planDisaster()
	}
	w.spawn(nil, w.strikeNowAndThen)
	r.work(r.addUsers, r.watcher(listKeys[0]), r.watcher(listKeys[1]), r.watcher(listKeys[2]))
	if !r.recovers || r.recoverAndCheck() {
		w.withoutFaults(r.finish)
	}
}

// work runs the clients, the operators and more tasks, of which one sets r.stopping.
func (r *hostingRun) work(more ...func()) {
	r.stopping = false
	r.w.Parallel(append(slices.Concat(r.clients(), more),
		r.repeat(time.Second, r.toggleFleeting), r.repeat(1500*time.Millisecond, r.administer),
		r.repeat(1500*time.Millisecond, r.administer), r.repeat(4*time.Second, r.reshape))...)
}

// delayAtRandom gives each link its own latency, and at times keeps maps from the last node.
func (r *hostingRun) delayAtRandom() {
	var latency [5][5]time.Duration
	for i := range len(latency) * len(latency) {
		latency[i/len(latency)][i%len(latency)] = tick * pick(r.w.rng, []time.Duration{0, 0, 1, 8})
	}
	r.Delay = func(from, to kv.NodeID) time.Duration { return latency[from][to] }
	if r.w.oneIn(2) {
		r.Drop = func(m *sim.Message) bool {
			return m.Request != nil && m.Request.Map != nil && m.Request.Map.Announce && !r.stopping
		}
	}
}

// repeat returns a task that repeats a step, with pauses up to a bound.
func (r *hostingRun) repeat(pauseMax time.Duration, step func()) func() {
	return func() {
		for r.w.sleep(r.w.upTo(pauseMax)); !r.stopping; r.w.sleep(r.w.upTo(pauseMax)) {
			step()
		}
	}
}

// onHost runs a step in any process.
func (r *hostingRun) onHost(step func(*host) error) error {
	return r.try(func(p *process) error { return step(r.hosts[p.node.ID-1]) })
}

func (r *hostingRun) addUsers() {
	for _, prefix := range []string{replaced, leased} {
		r.w.sleep(time.Second + r.w.upTo(2*time.Second))
		r.used = append(r.used, prefix)
		r.settle(prefix)
	}
	r.w.sleep(4 * time.Second)
	r.stopping, r.w.calm = true, true
}

func (r *hostingRun) settle(prefix string) {
	h := pick(r.w.rng, r.hosts)
	if r.recovers && prefix == replaced { // its job goes on while the survivors fall behind
		h = r.hosts[r.lost[0].ID-1]
	}
	r.w.spawn(h.process, func() { h.manager.Settle(r.w.ctx, []string{prefix}) })
}

func (r *hostingRun) toggleFleeting() {
	if i := slices.Index(r.used, fleeting); i >= 0 {
		r.used = slices.Delete(r.used, i, i+1)
	} else {
		r.used = append(r.used, fleeting)
	}
	r.settle(fleeting)
}

// administer runs one command of an operator.
func (r *hostingRun) administer() {
	ctx := r.w.ctx
	what := pick(r.w.rng, []string{"create", "replace", "replace", "set", "delete", "compact"})
	err := r.onHost(func(h *host) error {
		s := tenancy.Current(h.ShardMap(), pick(r.w.rng, []string{"b", "b", "own"}))
		switch {
		case what == "create":
			return h.create("own")
		case what == "compact":
			return compactAll(h.process)
		case s == nil, what == "delete" && len(s.Tenant.Prefix) > 0:
			return kv.ErrTenantNotFound
		case what == "set":
			return h.manager.Change(ctx, raiseLimits(s.Tenant.Name))
		case what == "delete":
			return h.delete(s)
		}
		return h.replace(s)
	})
	if err == nil {
		r.w.reach(what)
	}
}

func compactAll(p *process) error {
	resp, _ := p.Range(p.w.ctx, kv.RangeRequest{CountOnly: true})
	return errOf(p.Compact(p.w.ctx, max(resp.Revision, 1)))
}

// create creates a tenant with a key space of its own, as a restore does.
func (h *host) create(name string) error {
	return errOf(h.manager.Fill(h.w.ctx, &hosting.Fill{
		Settings: placement.Settings{Name: name},
		Prepare: func(_ context.Context, shard kv.ShardID) error {
			return putOwner(h.in(shard, 0), name)
		},
	}))
}

func (h *host) delete(s *placement.Shard) error {
	t := &tenancy.Tenant{Shard: s.ID, ID: s.Tenant.ID}
	return h.manager.Delete(h.w.ctx, t, func() error { return nil })
}

// raiseLimits gives a tenant a quota and a share that grow with the version of the map.
func raiseLimits(name string) tenancy.Command {
	return func(m *placement.Map) (placement.Map, error) {
		more := int64(m.Version())
		return tenancy.Set(name, new(kv.TenantQuotaDefault+more), &kv.Share{Watches: more})(m)
	}
}

// noteProposal takes a map that a host is about to propose, and the one before.
func (r *hostingRun) noteProposal(m, next *placement.Map) {
	for _, s := range m.Tenants {
		r.given[s.ID] = r.given[s.ID] || s.Tenant.State.IsCurrent() && next.HasRemoved(s.ID)
		old, now := s.Tenant, tenancy.Current(next, s.Tenant.Name)
		if old.State.IsCurrent() && now != nil && (now.Tenant.QuotaBytes < old.QuotaBytes ||
			now.Tenant.Share.Watches < old.Share.Watches) {
			r.w.failf("the limits of %s go back from %+v to %+v", old.Name, old, now.Tenant)
		}
	}
}

// replace restores a tenant from the keys that it has behind the fence. So clients notice any write
// that the old shard takes later.
func (h *host) replace(old *placement.Shard) error {
	finish := func(ctx context.Context, shard kv.ShardID) error {
		all, err := h.in(old.ID, 0).Range(ctx, kv.RangeRequest{})
		if err != nil {
			return err
		}
		versions := kv.WatchResponse{Revision: all.Revision + 1}
		for _, v := range all.KVs {
			versions.Events = append(versions.Events, kv.Event{KV: v})
		}
		slices.SortStableFunc(versions.Events, func(a, b kv.Event) int {
			return cmp.Compare(a.KV.ModRevision, b.KV.ModRevision)
		})
		to, err := h.in(shard, 0).store.BeginCopy(ctx)
		if err != nil {
			return err
		}
		return errors.Join(to.Add(ctx, &versions), to.Flush(ctx), to.Finish(ctx, versions.Revision))
	}
	fill := &hosting.Fill{Settings: old.Tenant.Settings, Replaces: old.ID, Finish: finish}
	_, err := h.manager.Fill(h.w.ctx, fill)
	return err
}

// reshape splits or merges shards of the default tenant.
func (r *hostingRun) reshape() {
	at := []byte(pick(r.w.rng, borders))
	_ = r.onHost(func(h *host) error {
		return h.ChangeMap(r.w.ctx, func(m *placement.Map) (placement.Map, error) {
			if bytes.Equal(m.Locate(at).Range.Start, at) {
				return m.PlanMerge(at)
			}
			return m.PlanSplit(at)
		})
	})
}

// noteMap takes a map that a host has made.
func (r *hostingRun) noteMap(h *host, m *placement.Map) {
	var entries []string
	for _, s := range m.Tenants {
		entries = append(entries, fmt.Sprint(s.Tenant.Name, ":", s.ID, ":", s.Tenant.State))
		r.w.result.Reached[string(s.Tenant.State)]++
		r.served[s.ID] = r.served[s.ID] || s.Tenant.State.IsCurrent()
	}
	r.w.sayf("%v makes map %d with %d shards: %v", h, m.Version(), len(m.Shards), entries)
	if r.maps++; r.w.oneIn(25) {
		r.w.strike(h.process)
	}
}

func (r *hostingRun) finish() {
	r.used = []string{leased, replaced, fleeting}
	r.eventually("the end of all jobs", func(p *process) error {
		h := r.hosts[p.node.ID-1]
		d, err := h.Demand(r.w.ctx, true)
		due := tenancy.Step(h.ShardMap(), d)
		return cmp.Or(err, errorUnless(len(due) == 0 && !tenancy.HasJobs(h.ShardMap()), "%v", due))
	})
	r.checkLists()
	r.eventually("the default tenant's keys", func(p *process) error {
		resp, err := p.Range(r.w.ctx, kv.RangeRequest{Range: kv.Range{End: []byte("/x/")}})
		// A shard that is recovered alone may bring a copy back, until its tenant is deleted.
		if len(resp.KVs) > 0 && r.way != sim.WayInPlace {
			r.w.failf("the default tenant hides %q", resp.KVs[0].Key)
		}
		return err
	})
	for _, p := range r.left() { // announcements were dropped
		h := r.hosts[p.node.ID-1]
		r.w.eventually("the last map", func() error { return h.RefreshMap(r.w.ctx) })
	}
	if r.way == sim.WayInPlace {
		return // the lost nodes are still members
	}
	if r.recovers { // only some shards may have kept the last compaction
		r.eventually("a compaction", func(p *process) error {
			return errors.Join(putOwner(p, "x"), compactAll(p))
		})
	}
	r.Delay = nil // or some message is always in transit
	r.CompareReplicas()
}
