package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Comparison is the result of comparing both sides. Each page of keys is read at one revision on
// both, with values, versions, revisions and leases.
type Comparison struct {
	Keys   int64 `json:"keys"`
	Bytes  int64 `json:"bytes"`
	Leases int   `json:"leases"`
	Users  int   `json:"users"`
	Roles  int   `json:"roles"`
	// Different counts the pages that differ.
	Different int `json:"-"`
}

// Writers tells who wrote to the source during a dry run.
type Writers struct {
	Seconds float64 `json:"seconds"`
	// Forwarded writes came through this cluster, Direct ones did not.
	Forwarded int `json:"forwarded"`
	Direct    int `json:"direct"`
	// Keys are some that were written directly, quoted as in Go.
	Keys []string `json:"keys,omitempty"`
}

const (
	// ObserveDefault is the longest time for which a Kubernetes API server writes nothing.
	ObserveDefault = 10 * time.Second
	observeMax     = time.Hour
	writersKeysMax = 10
	// pageBytes bounds a page of a comparison.
	pageBytes = 2 << 20
)

// compare compares both sides. It also brings passwords, times to live and the times of revisions
// up to date, which takes too long to do behind the fence.
func (s *Store) compare(ctx context.Context, r *record, result *Result) (link, error) {
	l, err := s.linkFor(ctx, r)
	if err == nil {
		_, err = liftFences(ctx, l, r)
	}
	if err != nil {
		return l, fmt.Errorf("%w; if the source is lost, see %s --force", err, s.promoteCommand())
	}
	if err := checkSound(ctx, l); err != nil {
		return l, err
	}
	c := new(Comparison)
	if err := c.addKeys(ctx, l); err != nil {
		return l, err
	}
	if err := l.awaitTimes(ctx); err != nil {
		return l, err
	}
	for again := true; again; again = errors.Is(err, kv.ErrConflict) { // with the session
		if l.record = s.known.Load(); !l.record.forwards() {
			return l, errSuperseded
		}
		err = c.addLeasesAndUsers(ctx, l)
	}
	result.Comparison = c
	return l, err
}

// findDirect looks for the clients that still use the source.
func (l link) findDirect(ctx context.Context, req Request, result *Result) (err error) {
	var wait func() error
	if req.DryRun {
		observe := cmp.Or(time.Duration(req.ObserveSeconds*float64(time.Second)), ObserveDefault)
		wait = func() (err error) {
			result.Writers, err = l.findWriters(ctx, observe)
			return err
		}
	}
	result.Clients, err = l.findClients(ctx, wait)
	return err
}

func (c *Comparison) addKeys(ctx context.Context, l link) error {
	for start := []byte{0}; start != nil; {
		at, err := l.catchUp(ctx, 0)
		if err != nil {
			return err
		}
		switch next, err := c.addPage(ctx, l, start, at); {
		case errors.Is(err, kv.ErrCompacted): // the next revision is not
		case err != nil:
			return err
		case c.Different > 0:
			return l.recordDifference(ctx, kv.Range{Start: start, End: next}, at)
		default:
			start = next
		}
	}
	return nil
}

// recordDifference ends the session, so that the next one compares all keys. It returns the error
// for the command.
func (l link) recordDifference(ctx context.Context, keys kv.Range, at kv.Revision) error {
	r, err := l.store.read(ctx)
	if err != nil || !r.forwards() || r.Generation != l.record.Generation {
		return cmp.Or(err, errSuperseded) // it has started over by itself
	}
	next := *r
	next.Differs, next.Session = true, 0
	if _, err = l.store.write(ctx, next); errors.Is(err, errSuperseded) { // by a new session
		return l.recordDifference(ctx, keys, at)
	}
	return cmp.Or(err, kv.Invalid("the keys in %v differ from the source's at revision %d. %s",
		keys, int64(at), l.store.adviceOnOtherHistory()))
}

// addPage compares the keys from start on, and returns the start of the next page, or nil. With
// an empty start it also compares the number of all keys. Otherwise it asks the source for a closed
// range: etcd counts all keys behind a limit, and its writes wait meanwhile.
func (c *Comparison) addPage(
	ctx context.Context, l link, start []byte, at kv.Revision,
) (next []byte, _ error) {
	req := kv.RangeRequest{Range: kv.Range{Start: start}, Revision: at, WantCount: true}
	page := req
	page.BytesMax, page.Limit = pageBytes, 4*batchWrites
	own, err := l.store.Node.Range(ctx, page)
	if err != nil {
		return nil, err
	}
	req.Limit = max(len(own.KVs), 1)
	if own.More {
		next = kv.PointRange(own.KVs[len(own.KVs)-1].Key).End
	}
	if len(start) > 0 && len(next) <= kv.ShortKeyBytes { // two long keys exceed a request
		req.End, own.Count = next, int64(len(own.KVs))
	}
	theirs, err := l.Range(ctx, req)
	if err != nil {
		return nil, err
	}
	if own.Count != theirs.Count || !slices.EqualFunc(own.KVs, theirs.KVs, same) {
		c.Different++
	}
	c.Keys, c.Bytes = c.Keys+int64(len(own.KVs)), c.Bytes+int64(own.Size())
	return next, nil
}

func same(a, b kv.KeyValue) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && a.Lease == b.Lease &&
		a.CreateRevision == b.CreateRevision && a.ModRevision == b.ModRevision &&
		a.Version == b.Version
}

func (c *Comparison) addLeasesAndUsers(ctx context.Context, l link) error {
	leases, err := l.Leases(ctx)
	if err == nil {
		err = l.mendLeases(ctx, leases.IDs)
	}
	if err == nil {
		err = l.copyUsers(ctx, usersCheck{relist: true, passwords: true})
	}
	if c.Leases = len(leases.IDs); err != nil || !l.store.sharesUsers(l.record) {
		return err
	}
	own, err := l.store.readUsers(ctx)
	if err == nil {
		c.Users, c.Roles = len(own.Users), len(own.Roles)
	}
	return err
}

// findWriters looks for revisions that no node has forwarded. It judges each one a poll after it
// was written, when the node that forwarded it has its answer.
func (l link) findWriters(ctx context.Context, observe time.Duration) (*Writers, error) {
	s, found := l.store, &Writers{Seconds: observe.Seconds()}
	judged, err := l.catchUp(ctx, 0)
	for end, last := s.cfg.Runtime.Now().Add(observe), false; err == nil && !last; {
		var head kv.Revision
		last = s.since(end) >= 0
		if head, err = l.catchUp(ctx, 0); err == nil {
			s.cfg.Runtime.Sleep(ctx, pollPause/2)
			err = found.add(ctx, s, judged, head)
			judged = head
		}
	}
	return found, err
}

// add judges the revisions above after, up to and including through. One that only deletes keys
// with a lease counts as the end of that lease.
func (w *Writers) add(ctx context.Context, s *Store, after, through kv.Revision) error {
	forwarded := s.cfg.Forwarded(ctx, after)
	slices.Sort(forwarded)
	watch, err := s.Node.Watch(ctx)
	if err != nil {
		return err
	}
	defer watch.Close()
	_, err = watch.Add(kv.WatchRequest{From: after + 1, PrevKV: true})
	watch.Progress()
	var resp kv.WatchResponse
	for err == nil && resp.Revision < through && resp.Compacted == 0 {
		resp, err = watch.Next(ctx)
		for _, e := range resp.Events {
			rev := e.KV.ModRevision
			if rev <= after || rev > through || e.Deleted && e.Prev != nil && e.Prev.Lease != 0 {
				continue
			}
			_, isForwarded := slices.BinarySearch(forwarded, rev)
			w.count(e.KV.Key, isForwarded)
			after = rev
		}
	}
	return err
}

func (w *Writers) count(key []byte, forwarded bool) {
	if forwarded {
		w.Forwarded++
		return
	}
	w.Direct++
	k := fmt.Sprintf("%.200q", key)
	if len(w.Keys) < writersKeysMax && !slices.Contains(w.Keys, k) {
		w.Keys = append(w.Keys, k)
	}
}
