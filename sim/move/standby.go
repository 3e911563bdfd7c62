package move

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// RunStandby simulates a cluster whose tenants come and go, and its standby. They switch, as
// planned or by force, and back. Clients write on both sides. It checks that:
//
//  1. A planned switch loses no write, and the old primary's tenants take none after it.
//  2. A promotion that is called off leaves no tenant fenced.
//  3. After a forced one, a tenant has what it had caught up with, or is reported as lost. The keys
//     of a prefix that was being claimed are in the tenant, or still in the default one.
//  4. The repaired primary saves every write that the new one lacks.
func RunStandby(seed uint64) Result {
	return simulate(seed, func(w *world) { (&standbyRun{w: w}).operate() })
}

// side is a cluster whose tenants follow with it.
type side struct {
	*hostingRun
	// saved has the keys that follow.Config.Save has got from tenants.
	saved map[string]bool
	// down names a tenant that no node reaches.
	down string
}

type standbyRun struct {
	w                *world
	primary, standby *side
	// written has the keys of acknowledged puts. Each begins with its tenant's name and a slash.
	written []string
}

// writtenTenants have clients. The second is created while the standby follows.
var writtenTenants = []string{"first", "second"}

func (w *world) foundSide(name string, source *cluster) *side {
	s := &side{hostingRun: &hostingRun{w: w, hosts: make([]*host, 4)}, saved: map[string]bool{}}
	s.served, s.given = map[kv.ShardID]bool{}, map[kv.ShardID]bool{}
	s.cluster = &cluster{
		w: w, name: name, id: kv.ClusterID(w.Random()), source: source, started: s.startHost,
		configured: s.configure,
	}
	s.build(placement.Layout{Nodes: []kv.NodeID{1, 2, 3, 4}, Shards: 1, Replicas: 3})
	return s
}

func (r *standbyRun) operate() {
	w := r.w
	r.primary = w.foundSide("a", nil)
	r.primary.eventually("a key to claim", func(p *process) error { return putOwner(p, "a") })
	r.primary.createNamed("first")
	r.primary.createNamed("gone")
	r.standby = w.foundSide("b", r.primary.cluster)
	w.spawn(nil, w.strikeNowAndThen)
	w.spawn(nil, r.write)
	w.spawn(nil, r.write)
	r.standby.keysOf("first")
	r.standby.keysOf(tenancy.DefaultName)
	r.primary.deleteNamed("gone")
	if w.oneIn(2) {
		r.force()
	} else {
		r.addTenants()
		r.callOff()
		r.switchOver()
		r.turnAround()
	}
	r.switchOver()
}

func (s *side) createNamed(name string) {
	s.w.eventually("the tenant "+name, func() error {
		err := s.onHost(func(h *host) error { return h.create(name) })
		return errorUnless(err == nil || errors.Is(err, kv.ErrTenantExists), "%v", err)
	})
}

func (s *side) deleteNamed(name string) {
	s.eventually("a deletion", func(p *process) error {
		h := s.hosts[p.node.ID-1]
		err := h.RefreshMap(s.w.ctx)
		if old := tenancy.Current(h.ShardMap(), name); old != nil {
			return h.delete(old)
		}
		return err
	})
}

func (r *standbyRun) addTenants() {
	r.primary.used, r.standby.used = []string{leased}, []string{leased}
	r.primary.createNamed("second")
}

// tenantNamed routes a request as the guard does.
func (p *process) tenantNamed(name string) (*follow.Store, error) {
	if name == tenancy.DefaultName {
		return p.store, nil
	}
	s := tenancy.Current(p.tenants.ShardMap(), name)
	if s == nil {
		return nil, kv.ErrTenantNotFound
	}
	return p.tenants.Follower(p.w.ctx, s.ID)
}

func (r *standbyRun) put(p *process, tenant string) error {
	key := fmt.Sprintf("%s/%v/%x", tenant, p, r.w.Random())
	store, err := p.tenantNamed(tenant)
	if err == nil {
		err = errOf(kv.Put(r.w.ctx, store, kv.PutRequest{Key: []byte(key)}))
	}
	if err == nil {
		r.written = append(r.written, key)
	}
	return err
}

func (r *standbyRun) write() {
	for w := r.w; ; w.sleep(w.upTo(100 * time.Millisecond)) {
		to, tenant := pick(w.rng, w.clusters), pick(w.rng, writtenTenants)
		_ = to.try(func(p *process) error { return r.put(p, tenant) })
	}
}

// keysOf waits for a linearizable read of a tenant.
func (s *side) keysOf(name string) (keys []string, at kv.Revision) {
	s.eventually("the keys of "+name, func(p *process) error {
		store, err := p.tenantNamed(name)
		if err != nil {
			return cmp.Or(p.tenants.RefreshMap(s.w.ctx), err)
		}
		all, err := store.Range(s.w.ctx, kv.RangeRequest{})
		keys, at = nil, all.Revision
		for _, v := range all.KVs {
			keys = append(keys, string(v.Key))
		}
		return err
	})
	return keys, at
}

// serving returns the names of the tenants that are not lost, sorted.
func (s *side) serving() (names []string) {
	s.eventually("the catalog", func(p *process) error {
		err := p.tenants.RefreshMap(s.w.ctx)
		names = nil
		for _, t := range tenancy.NewExport(p.tenants.ShardMap(), nil).Tenants {
			if !t.Lost {
				names = append(names, t.Name)
			}
		}
		return err
	})
	return names
}

// missing returns those of some written keys that a side lacks.
func (s *side) missing(written []string) []string {
	written = slices.Clone(written)
	for _, name := range s.serving() {
		keys, _ := s.keysOf(name)
		written = slices.DeleteFunc(written, func(k string) bool {
			return slices.Contains(keys, k)
		})
	}
	return written
}

func (r *standbyRun) promote(req follow.Request) (result follow.Result) {
	r.standby.eventually("the promotion", func(p *process) (err error) {
		result, err = p.store.Promote(r.w.ctx, req)
		return err
	})
	r.primary, r.standby = r.standby, r.primary
	return result
}

func (r *standbyRun) callOff() {
	w, p := r.w, r.standby.anyProcess()
	command := w.spawn(p, func() { _, _ = p.store.Promote(w.ctx, follow.Request{}) })
	w.await(forever, func() bool {
		return command.ended || r.primary.mode.Mode != wire.ModePrimary
	})
	w.sleep(w.upTo(100 * time.Millisecond))
	err := r.standby.try(func(p *process) error {
		return errOf(p.store.Promote(w.ctx, follow.Request{Cancel: true}))
	})
	if w.await(forever, command.hasEnded); err != nil || r.standby.mode.Mode == wire.ModePrimary {
		return
	}
	w.reach("called off")
	for _, name := range writtenTenants {
		r.primary.eventually("a write", func(p *process) error { return r.put(p, name) })
	}
}

func (r *standbyRun) switchOver() {
	r.w.reach("switch")
	r.promote(follow.Request{})
	had, has := r.standby.serving(), r.primary.serving()
	for _, name := range had {
		if !slices.Contains(has, name) || slices.Contains(has, "gone") {
			r.w.failf("the tenants were %v, and are %v", had, has)
		}
		put := func(p *process) error { return r.put(p, name) }
		if r.standby.source == nil && r.standby.try(put) == nil {
			r.w.failf("%s takes a write in the old primary", name)
		}
		r.primary.eventually("a write", put)
	}
	if lost := r.primary.missing(r.written); len(lost) > 0 {
		r.w.failf("the switch has lost %q", lost)
	}
}

// turnAround restarts the old primary with --follow.
func (r *standbyRun) turnAround() {
	r.standby.halt()
	r.standby.source, r.standby.halted = r.primary.cluster, false
	r.standby.startAll()
	r.w.eventually("the way back", func() error {
		return errorUnless(r.standby.mode.Mode == wire.ModeFollowing, "it does not follow")
	})
}

func (s *side) halt() {
	s.halted = true
	for _, n := range s.Nodes {
		n.Crash()
	}
}

func (r *standbyRun) force() {
	w := r.w
	caughtUp, _ := r.standby.keysOf("first")
	if w.oneIn(2) {
		r.standby.delayCopies(4 * time.Second)
	}
	r.addTenants()
	w.sleep(w.upTo(3 * time.Second))
	r.primary.halt()
	result := r.promote(follow.Request{Force: true})
	w.reach("forced")
	if len(result.LostTenants) > 0 {
		w.reach("lost tenant")
	}
	r.checkForced(caughtUp)
	lost := r.primary.missing(r.written)
	r.written = slices.DeleteFunc(r.written, func(k string) bool {
		return slices.Contains(lost, k)
	})
	if slices.Contains(result.LostTenants, "second") {
		r.primary.deleteNamed("second")
	}
	r.turnAround()
	w.eventually("the files", func() error {
		lost = slices.DeleteFunc(lost, func(key string) bool { return r.standby.saved[key] })
		return errorUnless(len(lost) == 0, "they lack %s", strings.Join(lost, ", "))
	})
	r.primary.deleteNamed("gone")
}

func (s *side) delayCopies(by time.Duration) {
	for _, p := range s.processes {
		if len(p.copies) == 0 {
			p.copies <- struct{}{}
			s.w.spawn(p, func() { s.w.sleep(by); <-p.copies })
		}
	}
}

func (r *standbyRun) checkForced(caughtUp []string) {
	unclaimed, _ := r.primary.keysOf(tenancy.DefaultName)
	if claimed := string(ownerKey("a")); !slices.Contains(unclaimed, claimed) {
		caughtUp = append(caughtUp, claimed)
	}
	if lost := r.primary.missing(caughtUp); len(lost) > 0 {
		r.w.failf("the standby had %q, and has lost them", lost)
	}
	for _, name := range r.primary.serving() {
		keys, at := r.primary.keysOf(name)
		if at < follow.ForcedBump || !slices.Contains(keys, string(ownerKey(name))) {
			r.w.failf("%s serves %q at revision %d", name, keys, int64(at))
		}
	}
}
