package move

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// disaster is the loss of a quorum in a hostingRun.
type disaster struct {
	way  sim.Way
	lost []*sim.Node
	// maps counts the maps that the hosts have made.
	maps int
	// served has the shards that a map has given a tenant, given those that any proposal removes.
	served, given map[kv.ShardID]bool
}

// ownerKey is a key that a tenant has from its start. Its value is the tenant's name.
func ownerKey(name string) []byte { return []byte("/" + name + "/owner") }

func putOwner(p *process, name string) error {
	return errOf(kv.Put(p.w.ctx, p, kv.PutRequest{Key: ownerKey(name), Value: []byte(name)}))
}

// planDisaster lets the survivors fall behind after some map, and ends all nodes a few maps later.
func (r *hostingRun) planDisaster() {
	w := r.w
	r.way = pick(w.rng, []sim.Way{
		sim.WayPlan, sim.WayPlan, sim.WayAlone, sim.WayInPlace,
		sim.WayInPlace,
	})
	for _, i := range w.rng.Perm(pick(w.rng, []int{3, 3, 3, 4}))[:2] { // 3 have the system shard
		r.lost = append(r.lost, r.Nodes[i])
	}
	awaitMaps := func(count int, limit time.Duration) {
		goal := r.maps + count
		w.await(limit, func() bool { return r.maps >= goal })
		w.sleep(w.upTo(30 * tick))
	}
	w.sleep(time.Second) // all replicas get the first keys
	w.spawn(nil, func() {
		if w.await(4*time.Second, r.survivorKnowsClaim); w.oneIn(3) {
			awaitMaps(w.rng.IntN(20), 4*time.Second)
		}
		r.holdBack()
		awaitMaps(w.rng.IntN(10), 4*time.Second)
		w.sayf("all nodes end")
		r.halted, r.stopping, w.calm = true, true, true
		for _, n := range r.Nodes {
			pick(w.rng, []func(){n.Kill, n.Crash})()
		}
	})
}

func (r *hostingRun) survivorKnowsClaim() bool {
	n := r.Others(r.lost...)[0]
	return n.Serves() && tenancy.Overlapping(n.Map(), []byte(replaced)) != nil
}

// holdBack keeps some of these from one survivor or both: the entries of the system shard, of the
// default tenant and of the others, and the maps.
func (r *hostingRun) holdBack() {
	w := r.w
	system, data := !w.oneIn(3), w.oneIn(8)
	tenants, maps := !system || w.oneIn(8), system && !w.oneIn(8)
	behind := r.Others(r.lost...)[:pick(w.rng, []int{1, 2, 2})]
	w.sayf("held back: system %t, data %t, tenants %t, maps %t", system, data, tenants, maps)
	r.Hold = func(m *sim.Message) bool {
		switch {
		case !slices.Contains(behind, r.Node(m.To)):
			return false
		case m.Raft == nil:
			return maps && m.Response != nil && m.Response.Map != nil
		case m.Raft.Shard == kv.SystemShard:
			return system
		case m.Raft.Shard.IsTenant():
			return tenants
		}
		return data
	}
}

// recoverAndCheck recovers, and reports whether the cluster goes on. It checks that:
//
//  1. The map goes on changing, by each node.
//  2. A caller gets its own keys or an error, unless the command has said that they are lost.
//  3. No shard that has served is destroyed, if a survivor had it.
//  4. The manual's remedies leave a cluster that passes all other checks.
func (r *hostingRun) recoverAndCheck() bool {
	w := r.w
	w.await(forever, func() bool { return r.halted && w.faults == 0 })
	done := r.Recover(r.way, r.lost)
	if w.reach(string(done.Way)); done.Way == sim.WayRefused {
		return false
	}
	r.way, r.Hold, r.halted, r.used = done.Way, nil, false, nil
	r.startAll()
	var h *host
	for _, p := range r.left() {
		h = r.hosts[p.node.ID-1]
		w.eventually("a change of the map", h.touchMap)
	}
	w.sleep(3 * time.Second) // the leader abandons jobs, and finds unknown shards
	w.eventually("a change of the map", h.touchMap)
	r.checkKept(h.ShardMap(), done.Reports)
	for _, name := range []string{"a", "b", "own"} {
		h.checkOwner(name, isSaidLost(&done, name))
	}
	w.eventually("the deletion of keys that a returned tenant hides", func() error {
		return errOf(kv.Delete(w.ctx, h, kv.DeleteRequest{Range: kv.PrefixRange([]byte(fleeting))}))
	})
	for _, s := range h.ShardMap().Tenants {
		w.eventually("a remedy for "+s.Tenant.Name, func() error { return h.remedy(s.ID) })
	}
	for _, op := range r.appends {
		op.keys = nil // it may be lost, or left in part
	}
	r.used = []string{leased, replaced}
	r.work(func() {
		w.sleep(2 * time.Second)
		r.stopping = true
	})
	return true
}

// touchMap makes one attempt at a new version of the map.
func (h *host) touchMap() error {
	tried := false
	return h.ChangeMap(h.w.ctx, func(m *placement.Map) (placement.Map, error) {
		next, err := *m, errorUnless(!tried, "version %d conflicts", m.Version())
		next.System.Epoch, tried = m.Version()+1, true
		return next, err
	})
}

func (r *hostingRun) checkKept(m *placement.Map, before []*recovery.Report) {
	for _, report := range before {
		for _, rep := range report.Replicas {
			s := m.Shard(rep.Shard)
			if rep.Fence != 0 && r.served[rep.Shard] && !r.given[rep.Shard] &&
				(s == nil || s.Tenant.State.IsNew() || s.Tenant.Lost && !s.Tenant.Sealed) {
				r.w.failf("%v has served, and is destroyed", rep.Shard)
			}
		}
	}
}

// isSaidLost reports whether a recovery has said that the default tenant may lack a prefix.
func isSaidLost(done *sim.Recovery, name string) bool {
	if done.Plan == nil {
		return false
	}
	key := ownerKey(name)
	isUnknown := tenancy.Overlapping(recovery.NewestMap(done.Reports), key) == nil
	return isUnknown && strings.Contains(strings.Join(done.Plan.Warnings, ""), "may be empty") ||
		slices.ContainsFunc(done.Plan.Shards[1:], func(s recovery.Shard) bool {
			return s.State == recovery.Empty && s.Range().Contains(key)
		})
}

// checkOwner reads the keys of a tenant, or of a prefix that is to become one.
func (h *host) checkOwner(name string, saidLost bool) {
	key, shard := ownerKey(name), kv.DefaultTenant
	req := kv.RangeRequest{Range: kv.PointRange(key)}
	if s := tenancy.Current(h.ShardMap(), name); s != nil {
		shard, req.Range = s.ID, kv.Range{}
	} else if saidLost || name == "own" {
		return
	}
	resp, err := h.in(shard, h.ShardMap().Version()).Range(h.w.ctx, req)
	if err != nil || h.isLost(shard) {
		return
	}
	if !slices.ContainsFunc(resp.KVs, func(v list) bool { return string(v.Value) == name }) {
		h.w.failf("%s gets an empty store from %v in place of a lost one", name, shard)
	}
	for _, v := range resp.KVs {
		if !bytes.HasPrefix(v.Key, []byte("/"+name+"/")) {
			h.w.failf("%s gets %q, the key of another", name, v.Key)
		}
	}
}

// remedy does what the manual says for a shard that is lost, detached or without a majority.
func (h *host) remedy(shard kv.ShardID) error {
	ctx, s := h.w.ctx, h.ShardMap().Shard(shard)
	if s == nil {
		return nil
	}
	e := s.Tenant
	_, err := h.manager.FirstKey(ctx, shard)
	switch {
	case e.State == placement.Detached:
		h.w.reach("discarded")
		return h.manager.Change(ctx, tenancy.Discard(shard))
	case err == nil:
		return nil
	case !e.Lost && h.run.way != sim.WayInPlace:
		return err
	case errOf(h.manager.Adopt(ctx, e.Settings)) == nil:
		if h.w.reach("adopted"); string(e.Prefix) != fleeting {
			h.checkOwner(e.Name, false)
		}
		return nil
	case len(e.Prefix) > 0 &&
		errOf(h.manager.Claim(ctx, placement.Settings{Name: e.Name, Prefix: e.Prefix})) == nil:
		h.w.reach("claimed again")
		return nil
	}
	h.w.reach("given up")
	return h.delete(s)
}
