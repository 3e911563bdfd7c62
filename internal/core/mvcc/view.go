package mvcc

import (
	"errors"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// View is a state to read or to evaluate transactions in, with its limits and caches.
type View struct {
	Reader engine.Reader
	// Overlay lies above Reader. It is nil if no write in flight matters, as for a read
	// at a revision that has waited for overlapping writes.
	Overlay *Overlay
	// Derived, if set, has the caches and the key counts of Reader.
	Derived *Derived
	// At is the revision to read; 0 is the newest state, with the whole overlay.
	At kv.Revision
	// Current is the cluster's latest known revision. Requests for a later one are
	// refused.
	Current kv.Revision
	// Assigned is a revision below those that provisional ones will become, 0 for Current. It is
	// lower if a transaction over several shards has overtaken writes that wait for theirs.
	Assigned kv.Revision
	// Closed is a revision up to which Reader will never get another write, 0 if unknown.
	Closed kv.Revision
	// Compacted is the lowest readable revision; 0 if the shard was never compacted. A request
	// in parts that has begun at At goes on there, so the caller must keep those versions.
	Compacted kv.Revision
	// BytesMax limits the keys and values that a request returns and deletes; beyond
	// it, it gets kv.ErrTooLarge. In Range, a request with a BytesMax of its own gets a
	// shorter page instead. 0 is no limit.
	BytesMax int
	// KeptMax limits the values that a transaction keeps by IgnoreValue. 0 is no limit.
	KeptMax int
	// ClearedMax limits the keys that a transaction with DeletesRange lists. If it
	// finds more, or too many that are deleted already, it gets ErrManyKeys. 0 is no
	// limit.
	ClearedMax int
	// Cleared are ranges that are being deleted. They read as empty.
	Cleared []Cleared
	// Leases, if set, tells to which leases keys can be attached.
	Leases Leases
	// Answers, if set, has results that Reader then need not have.
	Answers Answers
	// Progress, if set, makes a request read in parts.
	Progress *Progress
}

// Answers has the results of some ranges of a transaction. ok is false for the others.
// No write of the transaction changes these results, except those of a range with a selection.
type Answers interface {
	Range(req *kv.RangeRequest) (resp kv.RangeResponse, ok bool, err error)
	// Compared returns keys that decide a compare of a range: see View.MultiRead.
	Compared(c *kv.Compare) (pairs []kv.KeyValue, ok bool, err error)
	// Prepared returns Write.Prepared for a put.
	Prepared(req *kv.PutRequest) uint32
}

// newest is greater than all revisions, including provisional ones.
const newest kv.Revision = math.MaxInt64

// Range reads a range. The response's Revision is At, or Current if the request names a
// revision. It returns kv.ErrCompacted, kv.ErrFutureRevision, ErrUnfinished, and kv.ErrCorrupt
// for undecodable data.
func (v View) Range(req kv.RangeRequest) (kv.RangeResponse, error) {
	return v.rangeWithin(budget{most: v.BytesMax, paged: req.BytesMax > 0}, &req, nil)
}

// multiRead has the results of a MultiRead so far, and what they take of View.BytesMax.
type multiRead struct {
	results []wire.ReadResult
	spent   int
}

// MultiRead reads this shard's ranges of a transaction over several shards. For a compare it
// returns only the deciding key: the first for which it fails, or else the first of all. The view
// must have no overlay. The only error is ErrUnfinished; any other is the result of its range.
func (v View) MultiRead(req *wire.MultiRead) (wire.MultiReadResponse, error) {
	m := &multiRead{}
	if v.Progress != nil {
		m = &v.Progress.reads
	}
	m.results = slices.Grow(m.results, len(req.Reads)-len(m.results))
	for i := len(m.results); i < len(req.Reads); i++ {
		if v.Progress.exhausted() {
			return wire.MultiReadResponse{}, ErrUnfinished
		}
		b := budget{most: LowerBound(v.BytesMax, req.BytesMax), spent: m.spent}
		resp, err := v.rangeWithin(b, &req.Reads[i], req.CompareOf(i))
		result := wire.ReadResult{Range: resp}
		switch {
		case errors.Is(err, ErrUnfinished):
			return wire.MultiReadResponse{}, err
		case err != nil:
			result.Code, result.Text = wire.CodeOf(err), err.Error()
		}
		m.results = append(m.results, result)
		m.spent += b.costOfAll(resp.KVs)
	}
	return wire.MultiReadResponse{Results: m.results}, nil
}

func (v View) rangeWithin(b budget, req *kv.RangeRequest, c *kv.Compare) (kv.RangeResponse, error) {
	s := getScratch()
	defer s.release()
	s.budget = b
	v.Progress.noteFloor(v.Compacted)
	resp, err := v.readRange(req, c, layers{
		reader: v.Reader, derived: v.Derived, overlay: v.Overlay, scratch: s, budget: &s.budget,
		cleared: v.Cleared, counts: v.Derived.index(),
	})
	if !errors.Is(err, ErrUnfinished) {
		v.Progress.endStep(1)
	}
	return resp, err
}

// readRange reads from l at the revision of req, or else of v. c is as in MultiRead.
func (v View) readRange(req *kv.RangeRequest, c *kv.Compare, l layers) (kv.RangeResponse, error) {
	var err error
	if l.at, err = v.revision(req.Revision); err != nil {
		return kv.RangeResponse{}, err
	}
	revision := v.At
	if req.Revision != 0 {
		l.own, l.last, revision = nil, nil, v.Current
	}
	p := &page{req: req, budget: l.budget}
	switch {
	case c != nil && c.Tombstone:
		p.response.KVs = []kv.KeyValue{{Key: c.Key}}
		p.response.KVs[0].ModRevision, err = l.lastWrite(c.Key)
	case req.IsPoint():
		err = p.readKey(&l)
	default:
		w := v.Progress.currentWalk()
		p, err = &w.page, v.readMany(w, req, c, &l)
	}
	if err != nil {
		return kv.RangeResponse{}, err
	}
	p.response.Revision = revision
	return p.response, nil
}

// readMany reads the next part of a range of more than one key.
func (v *View) readMany(w *walk, req *kv.RangeRequest, c *kv.Compare, l *layers) error {
	if w.isNew() {
		if w.begin(*req, l); c != nil {
			w.page.keepDeciding(c)
		}
	}
	if err := v.countPast(w, l); err != nil {
		return err
	}
	return w.advance(*l, v.Progress)
}

// revision returns the revision to read for a request that names rev.
func (v View) revision(rev kv.Revision) (kv.Revision, error) {
	if rev > v.Current {
		return 0, kv.Because(kv.ErrFutureRevision, "revision %d does not exist yet; "+
			"the current revision is %d", int64(rev), int64(v.Current))
	}
	if rev == 0 && v.At != 0 && v.Progress != nil {
		return v.At, CheckFloor(v.At, v.Progress.floor) // see Compacted
	}
	if rev == 0 {
		rev = v.At
	}
	if rev == 0 {
		return newest, nil
	}
	return rev, CheckFloor(rev, v.Compacted)
}

// CheckFloor returns kv.ErrCompacted if a read names a revision below a compaction floor.
func CheckFloor(rev, floor kv.Revision) error {
	if rev == 0 || rev >= floor {
		return nil
	}
	return kv.Because(kv.ErrCompacted, "revision %d has been compacted; "+
		"the oldest revision left is %d", int64(rev), int64(floor))
}

// arena clones byte slices with few allocations: many small clones share one.
type arena struct {
	free []byte
}

// Chunks double up to arenaChunkMax, so that a response of one key takes no more than
// it needs, and a long one doesn't allocate for each key.
const arenaChunkMax = 16 << 10

// reserve makes room for clones of size bytes in total.
func (a *arena) reserve(size int) {
	if size > cap(a.free)-len(a.free) {
		a.free = make([]byte, 0, max(size, min(2*cap(a.free), arenaChunkMax)))
	}
}

// clone copies b into reserved room.
func (a *arena) clone(b []byte) []byte {
	start := len(a.free)
	a.free = append(a.free, b...)
	return a.free[start:len(a.free):len(a.free)]
}
