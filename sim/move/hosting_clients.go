package move

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// listKeys have lists, to which transactions append their numbers. So a value is its own history.
var listKeys = []string{leased + "0", leased + "1", replaced + "0", replaced + "1", "/x/0", "/x/1"}

// list is the latest version of a key that a client has been told of.
type list = kv.KeyValue

// appendOp is a transaction that appends its mark to some lists.
type appendOp struct {
	mark string
	keys []string
	// done and refused are both false if its outcome is unknown.
	done, refused bool
}

func (r *hostingRun) clients() (tasks []func()) {
	for _, key := range listKeys {
		r.lists[key] = &list{}
		tasks = append(tasks, r.repeat(30*time.Millisecond, r.appendToLists))
	}
	return append(tasks,
		r.repeat(50*time.Millisecond, r.holdLease), r.repeat(50*time.Millisecond, r.holdLease),
		r.repeat(300*time.Millisecond, r.putAndDelete))
}

// call makes a request for some keys at any node. It may wait between its routing and its start, as
// for a rate limit.
func (r *hostingRun) call(request func(*process) error, keys ...string) error {
	return r.onHost(func(h *host) error {
		p, err := h.route(keys...)
		if err != nil {
			_ = h.RefreshMap(r.w.ctx)
			return err
		}
		if r.w.oneIn(12) {
			r.w.sleep(r.w.upTo(500 * time.Millisecond))
		}
		if err = request(p); errors.Is(err, kv.ErrRerouted) {
			r.w.result.Reached["rerouted"]++
		}
		return err
	})
}

// get returns the zero version for a key that does not exist.
func (r *hostingRun) get(key string) (v kv.KeyValue, _ error) {
	err := r.call(func(p *process) error {
		resp, err := p.Range(r.w.ctx, kv.RangeRequest{Range: kv.PointRange([]byte(key))})
		if len(resp.KVs) > 0 {
			v = resp.KVs[0]
		}
		return err
	}, key)
	return v, err
}

func (r *hostingRun) readList(key string) (list, error) {
	before := r.lists[key]
	v, err := r.get(key)
	if err == nil && v.Version < before.Version {
		r.w.failf("%s is stale or lost: version %d after %d", key, v.Version, before.Version)
	}
	r.noteList(key, &v)
	return v, err
}

// noteList checks that a version fits the others of its key.
func (r *hostingRun) noteList(key string, v *list) {
	a, b := r.lists[key], v
	if a.Version > b.Version {
		a, b = b, a
	}
	if !bytes.HasPrefix(b.Value, a.Value) ||
		cmp.Compare(a.Version, b.Version) != cmp.Compare(a.ModRevision, b.ModRevision) {
		r.w.failf("%s has forked: %v, %s and %v, %s", key, a.ModRevision, a.Value, b.ModRevision,
			b.Value)
	}
	r.lists[key] = b
}

func (r *hostingRun) appendToLists() {
	op := &appendOp{mark: fmt.Sprintf("<%d>", len(r.appends)), refused: true}
	r.appends = append(r.appends, op)
	var req kv.TxnRequest
	var next []list
	for _, i := range r.w.rng.Perm(len(listKeys))[:1+r.w.rng.IntN(2)] {
		v, err := r.readList(listKeys[i])
		if err != nil {
			return
		}
		v.Key, v.Value = []byte(listKeys[i]), slices.Concat(v.Value, []byte(op.mark))
		req.Compares = append(req.Compares, kv.Compare{
			Key: v.Key, Target: kv.CompareMod, Relation: kv.Equal, Number: int64(v.ModRevision),
		})
		req.Success = append(req.Success, kv.Op{Put: &kv.PutRequest{Key: v.Key, Value: v.Value}})
		op.keys, next = append(op.keys, listKeys[i]), append(next, v)
	}
	var resp kv.TxnResponse
	err := r.call(func(p *process) (err error) {
		resp, err = p.Txn(r.w.ctx, req)
		return err
	}, op.keys...)
	op.done, op.refused = resp.Succeeded, !resp.Succeeded && !errors.Is(err, kv.ErrUncertain)
	for i := 0; op.done && i < len(next); i++ {
		next[i].Version, next[i].ModRevision = next[i].Version+1, resp.Revision
		r.noteList(op.keys[i], &next[i])
	}
}

func (r *hostingRun) checkLists() {
	for _, key := range listKeys {
		r.w.eventually(key, func() error {
			_, err := r.readList(key)
			return err
		})
	}
	for _, op := range r.appends {
		found := 0
		for _, key := range op.keys {
			found += bytes.Count(r.lists[key].Value, []byte(op.mark))
		}
		if found != len(op.keys) && (op.done || found > 0) || op.refused && found > 0 {
			r.w.failf("%+v is in %d lists", *op, found)
		}
	}
}

// watchCursor is how far a watcher has come. version is -1 after a compaction.
type watchCursor struct {
	key     string
	from    kv.Revision
	version int64
}

func (r *hostingRun) watcher(key string) func() {
	c := &watchCursor{key: key, from: kv.FirstRevision}
	return r.repeat(50*time.Millisecond, func() {
		_ = r.onHost(func(h *host) error { return h.watch(c) })
	})
}

// watch ends, as in the guard, once the node's catalog no longer routes the key to its shard.
func (h *host) watch(c *watchCursor) error {
	p, err := h.route(c.key)
	if err != nil {
		return err
	}
	stream := &hubStream{p: p}
	defer stream.Close()
	h.w.spawn(p, func() {
		for h.w.sleep(20 * tick); !stream.closed && !h.run.stopping &&
			!h.ShardMap().HasRemoved(p.tenant); h.w.sleep(20 * tick) {
			stream.Progress()
		}
		stream.Close()
	})
	_, err = stream.Add(kv.WatchRequest{Range: kv.PointRange([]byte(c.key)), From: c.from})
	for err == nil {
		var resp kv.WatchResponse
		resp, err = stream.Next(h.w.ctx)
		if now, paused := h.route(c.key); paused != nil || now.tenant != p.tenant {
			return kv.ErrRerouted
		}
		if resp.Compacted != 0 {
			c.from, c.version = resp.Compacted, -1
			return kv.ErrCompacted
		}
		for _, e := range resp.Events {
			if e.Deleted || c.version >= 0 && e.KV.Version != c.version+1 {
				h.w.failf("a watch of %s gets version %d after %d", c.key, e.KV.Version, c.version)
			}
			c.version = e.KV.Version
			h.run.noteList(c.key, &e.KV)
		}
		c.from = max(c.from, resp.Revision+1)
	}
	return err
}

// holdLease attaches a key to a new lease, renews that for a while, and revokes it.
func (r *hostingRun) holdLease() {
	const ttl = 3
	w, key, renewed := r.w, fmt.Sprint(leased, "held/", r.w.Random()), r.w.now
	var lease kv.Lease
	step := func(request func(*process) error) bool {
		err := r.call(request, key)
		if errors.Is(err, kv.ErrLeaseNotFound) && w.now < renewed+ttl*time.Second {
			w.failf("the lease of %s ends early", key)
		}
		return err == nil
	}
	if !step(func(p *process) (err error) {
		lease, err = p.LeaseGrant(w.ctx, kv.LeaseGrantRequest{TTL: ttl})
		return err
	}) || !step(func(p *process) error {
		_, err := kv.Put(w.ctx, p, kv.PutRequest{Key: []byte(key), Lease: lease.ID})
		return err
	}) {
		return
	}
	for range w.rng.IntN(6) {
		sent := w.now
		if step(func(p *process) error { return errOf(p.LeaseKeepAlive(w.ctx, lease.ID)) }) {
			renewed = sent
		}
		v, err := r.get(key)
		if err == nil && v.Lease != lease.ID && w.now < renewed+ttl*time.Second {
			w.failf("%s is lost before its lease ends", key)
		}
		w.sleep(w.upTo(100 * time.Millisecond))
	}
	if step(func(p *process) error { return errOf(p.LeaseRevoke(w.ctx, lease.ID)) }) {
		if v, _ := r.get(key); v.Version != 0 {
			w.failf("%s outlives its lease", key)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }

// putAndDelete leaves the prefix fleeting empty at times.
func (r *hostingRun) putAndDelete() {
	w, key := r.w, fmt.Sprintf("%s%020d", fleeting, r.w.now)
	expect := func(version int64, request func(*process) error) {
		if r.call(request, key) != nil {
			return
		}
		w.sleep(w.upTo(200 * time.Millisecond))
		if v, err := r.get(key); err == nil && v.Version != version {
			w.failf("%s is stale or lost: version %d, want %d", key, v.Version, version)
		}
	}
	put := kv.ErrUncertain
	expect(1, func(p *process) error {
		put = errOf(kv.Put(w.ctx, p, kv.PutRequest{Key: []byte(key)}))
		return put
	})
	if put == nil { // else it may still arrive
		var upTo kv.DeleteRequest
		upTo.Start, upTo.End = []byte(fleeting), []byte(key+"\x00")
		expect(0, func(p *process) error { return errOf(kv.Delete(w.ctx, p, upTo)) })
	}
}
