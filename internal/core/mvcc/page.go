package mvcc

import (
	"bytes"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
)

// page collects the response to a range request.
type page struct {
	req      *kv.RangeRequest
	response kv.RangeResponse
	full     bool
	bytes    int
	arena    arena
	budget   *budget
	// rest has the parts of the range that were not read yet, ascending.
	rest []kv.Range
	// walked counts the keys that were read one by one.
	walked int
	// deleted is the current run of deleted keys.
	deleted deletedKeys
	// visit, if set, takes the live keys in place of the response, and reports whether it
	// wants more.
	visit func(v version) (more bool, err error)
	err   error
	// selector is set if the request has a selection.
	selector *selector
}

func needsValues(req *kv.RangeRequest) bool { return !req.KeysOnly && !req.CountOnly }

// readKey reads a range of one key.
func (p *page) readKey(l *layers) error {
	v, live, err := l.live(p.req.Start, needsValues(p.req))
	if err != nil || !live {
		return err
	}
	p.add(v)
	return p.err
}

// read reads no more keys than the request needs, and takes them from keysLeft, including
// deleted ones. It reports whether the request is complete.
func (p *page) read(l *layers, keysLeft *int) (done bool, err error) {
	for counted := false; len(p.rest) > 0; {
		if p.skipsKeys(l) && !counted {
			p.count(l)
			counted = true
			continue
		}
		if *keysLeft <= 0 {
			return false, nil
		}
		seen, err := p.countBlocks(l, *keysLeft)
		if seen > 0 {
			counted = false
		} else if err == nil {
			seen, err = p.scan(l, p.next(), *keysLeft)
		}
		if err != nil {
			return false, err
		}
		*keysLeft -= seen
	}
	p.noteGap(l, p.req.Range)
	return true, p.endSelection()
}

const (
	// countedMax is how many keys are counted before the page uses the counts.
	countedMax = cost.Slice / 10
	// walkedMax is how many keys a request reads before it also counts those before its
	// range. Keys are counted from the lowest on, so even a cancelled request helps the
	// next one.
	walkedMax = 2 * cost.Slice
)

// countBlocks counts the next keys for all later requests, if they are among those to
// count here.
func (p *page) countBlocks(l *layers, keysMax int) (seen int, err error) {
	if !p.skipsKeys(l) || l.derived.uncommitted {
		return 0, nil
	}
	next, ok := l.counts.Uncounted(l.at)
	if !ok || !slices.ContainsFunc(p.rest, func(r kv.Range) bool {
		return r.Contains(next) || p.walked > walkedMax && bytes.Compare(next, r.Start) < 0
	}) {
		return 0, nil
	}
	return countBlocks(l.reader, l.counts, newest, min(keysMax, countedMax))
}

// onlyCounts reports whether the request needs no more keys, only their number.
func (p *page) onlyCounts() bool { return p.req.CountOnly || p.full && p.req.WantCount }

// count adds the known counts of parts of the rest, and leaves the parts in between.
func (p *page) count(l *layers) {
	var rest []kv.Range
	for _, r := range p.rest {
		within, keys, ok := l.count(r)
		if !ok {
			rest = append(rest, r)
			continue
		}
		p.response.Count += keys
		p.response.More = p.response.More || p.full && keys > 0
		rest = append(rest, kv.Range{Start: r.Start, End: within.Start})
		if within.End != nil {
			rest = append(rest, kv.Range{Start: within.End, End: r.End})
		}
	}
	p.rest = slices.DeleteFunc(rest, kv.Range.Empty)
}

// next removes the next part from the rest.
func (p *page) next() kv.Range {
	if last := len(p.rest) - 1; p.req.Reverse {
		r := p.rest[last]
		p.rest = p.rest[:last:last]
		return r
	}
	r := p.rest[0]
	p.rest = p.rest[1:]
	return r
}

// scan reads the keys of r and returns how many. It stops after keysMax keys, or where
// the others can be counted without reading them, and puts the rest of r back.
func (p *page) scan(l *layers, r kv.Range, keysMax int) (seen int, err error) {
	countable, earlier := l.counts != nil && !p.onlyCounts(), len(p.response.KVs)
	l.lazy, l.keysOnly, l.counting = true, p.req.KeysOnly, p.onlyCounts()
	long := longReader{layers: l, keys: r}
	defer func() { err = errors.Join(err, long.close()) }()
	for v, err := range l.scan(r, p.req.Reverse) {
		if err != nil {
			return seen, err
		}
		if !r.Contains(v.key) {
			break
		}
		p.walked++
		p.noteDeleted(l, &v)
		if v.bare && !p.req.KeysOnly && !p.onlyCounts() && !p.selector.excludes(&v) {
			if err := long.complete(&v); err != nil {
				return seen, err
			}
		}
		if !v.Tombstone && !p.add(v) {
			p.rest = nil
			return seen, p.err
		}
		l.counting = p.onlyCounts()
		if seen += cost.Scan(len(v.Value)) + len(v.key)/cost.KeyBytes; seen >= keysMax {
			p.putBack(r, v.key)
			return seen, nil
		}
		if countable && p.onlyCounts() {
			countable = false
			if !p.response.More && p.countAround(l, r, p.response.KVs[earlier:]) {
				return seen, nil
			}
			p.putBack(r, v.key)
			if r = p.nextAfter(l, r, v.key); r.Empty() {
				return seen, nil
			}
		}
	}
	if p.onlyCounts() {
		p.noteGap(l, r) // live keys may lie before the next part
	}
	return seen, nil
}

// countAround counts the whole blocks of r, if the page ends in one of them, and puts the rest
// of r back. taken are the keys of r in the page. They are subtracted, so the keys that follow
// them in their block need not be read.
func (p *page) countAround(l *layers, r kv.Range, taken []kv.KeyValue) bool {
	within, keys, ok := l.count(r)
	if !ok || !within.Contains(taken[len(taken)-1].Key) {
		return false
	}
	first := slices.IndexFunc(taken, func(t kv.KeyValue) bool { return within.Contains(t.Key) })
	keys -= int64(len(taken) - first)
	p.response.Count += keys
	p.response.More = keys > 0
	switch {
	case p.req.Reverse:
		p.rest = append(p.rest, kv.Range{Start: r.Start, End: within.Start})
	case within.End != nil:
		p.rest = append([]kv.Range{{Start: within.End, End: r.End}}, p.rest...)
	}
	return true
}

// nextAfter counts what it can of the rest. If the keys of r right after key must still be
// read, it removes them from the rest, so that the scan of r continues there.
func (p *page) nextAfter(l *layers, r kv.Range, key []byte) kv.Range {
	p.count(l)
	if p.req.Reverse || len(p.rest) == 0 || !r.Contains(p.rest[0].Start) {
		return kv.Range{End: []byte{}}
	}
	start := p.rest[0].Start
	if len(start) != len(key)+1 || !bytes.HasPrefix(start, key) || start[len(key)] != 0 {
		return kv.Range{End: []byte{}}
	}
	return p.next()
}

// putBack returns the part of r after key to the rest.
func (p *page) putBack(r kv.Range, key []byte) {
	if p.req.Reverse {
		p.rest = append(p.rest, kv.Range{Start: r.Start, End: bytes.Clone(key)})
		return
	}
	r.Start = append(bytes.Clone(key), 0)
	p.rest = append([]kv.Range{r}, p.rest...)
}

// add adds the next key, and reports whether the request needs more.
func (p *page) add(v version) (more bool) {
	if p.visit != nil {
		more, p.err = p.visit(v)
		return more && p.err == nil
	}
	if p.req.WantCount || p.req.CountOnly {
		p.response.Count++
	}
	if p.req.CountOnly {
		return true
	}
	if p.selector != nil {
		p.offer(v)
		return p.err == nil
	}
	if p.full = p.full || p.endsBefore(&v); p.full {
		p.response.More = true
		return p.req.WantCount
	}
	p.take(v)
	if p.err != nil {
		return false
	}
	p.full = (p.req.Limit > 0 && len(p.response.KVs) >= p.req.Limit) ||
		(p.req.BytesMax > 0 && p.bytes >= p.req.BytesMax)
	return true
}

// endsBefore reports whether a page ends because v does not fit into the budget. That comes
// before the request's BytesMax if the keys are short, or the last value is long.
func (p *page) endsBefore(v *version) bool {
	return p.budget.paged && len(p.response.KVs) > 0 && !p.budget.fits(p.sizeOf(v))
}

// sizeOf returns the bytes of v that the response would have.
func (p *page) sizeOf(v *version) int {
	if p.req.KeysOnly {
		return len(v.key)
	}
	return len(v.key) + len(v.Value)
}

// reservedMax bounds the number of keys for which a response allocates space at first.
const reservedMax = 128

// take adds a key to the response, if the budget allows it.
func (p *page) take(v version) {
	if p.err = p.budget.spend(p.sizeOf(&v)); p.err == nil {
		p.keep(v)
	}
}

func (p *page) keep(v version) {
	if p.req.KeysOnly {
		v.Value = nil
	}
	size := len(v.key) + len(v.Value)
	p.bytes += size
	if v.lasting {
		size = len(v.key)
	}
	p.arena.reserve(size)
	found := kv.KeyValue{
		Key: p.arena.clone(v.key), Value: slices.Clip(v.Value),
		CreateRevision: v.Create, ModRevision: v.mod,
		Version: v.Count, Lease: v.Lease,
	}
	if !p.req.KeysOnly && !v.lasting {
		found.Value = p.arena.clone(v.Value)
	}
	if p.response.KVs == nil && p.req.Limit > 1 {
		p.response.KVs = make([]kv.KeyValue, 0, min(p.req.Limit, reservedMax))
	}
	p.response.KVs = append(p.response.KVs, found)
}
