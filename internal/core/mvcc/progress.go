package mvcc

import (
	"errors"
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// ErrUnfinished means that a part has read all the keys that it may. See Progress.
var ErrUnfinished = errors.New("mvcc: more keys are to be read")

// Progress lets a request read its ranges in parts, so that its caller can do other work in
// between. The zero value is that of a request that has not begun.
//
// For each part the caller calls NextPart, and then makes the same calls of View.Range or
// Evaluate as before, until none returns ErrUnfinished. Single keys are read again each
// time. Ranges, and a list of keys to delete (keydeletes.go), go on where they stopped. So
// the caller must prevent that the keys of the request change meanwhile, and that writes to
// them are in flight.
type Progress struct {
	// walks are the ranges that were begun, in order. next is the one that this part comes
	// to next.
	walks []*walk
	next  int
	// keysLeft is how many more keys this part may read, including deleted ones, of keysMax.
	keysLeft, keysMax int
	// resumed tells that this is not the first part.
	resumed bool
	// deletes is set once a long list of keys to delete is begun.
	deletes *keyDeletes
}

// NextPart begins a part that reads about keysMax keys.
func (p *Progress) NextPart(keysMax int) {
	p.next, p.keysLeft, p.keysMax, p.resumed = 0, keysMax, keysMax, p.Begun()
}

// KeysRead returns how many keys of ranges this part has read.
func (p *Progress) KeysRead() int { return p.keysMax - p.keysLeft }

// Begun reports whether a part has read from a range, or from a list of keys to delete.
func (p *Progress) Begun() bool { return len(p.walks) > 0 || p.deletes != nil }

// Bytes returns the size of the keys and values that are kept for the response.
func (p *Progress) Bytes() (n int) {
	for _, w := range p.walks {
		n += w.page.bytes
	}
	return n
}

// nextWalk returns the walk of the request's next range. It is a new one unless an earlier
// part has come to it.
func (p *Progress) nextWalk() *walk {
	if p == nil {
		return &walk{}
	}
	if p.next++; p.next > len(p.walks) {
		p.walks = append(p.walks, &walk{})
	}
	return p.walks[p.next-1]
}

// renumber gives the transaction's own writes, where earlier parts have read them, the
// revision that they have in this part. No other revision there is provisional.
func (p *Progress) renumber(own kv.Revision) {
	if p == nil {
		return
	}
	r := resolver{number: func(uint64) (kv.Revision, bool) { return own, true }}
	for _, w := range p.walks {
		r.keyValues(w.page.response.KVs)
	}
}

// walk is the state of one range of a request.
type walk struct {
	req  kv.RangeRequest
	page page
	// spent is what it has taken of the request's budget. If it is done, err is its result.
	spent int
	done  bool
	err   error
	// past, if set, learns the count, and how far it has got.
	past *pastCounts
	// passed, if set, counts the keys between an earlier page and this one, which the count of the
	// page still includes.
	passed *walk
	// A compare has found keys, and a verdict on them. A deletion has its writes and response.
	found   bool
	verdict verdict
	writes  []Write
	deleted kv.DeleteResponse
}

func (w *walk) isNew() bool { return w.page.req == nil }

// begin starts to read req in l.
func (w *walk) begin(req kv.RangeRequest, l *layers) {
	w.req = req
	w.page = page{req: &w.req, rest: l.uncleared(req.Range)}
	if req.Select != nil {
		w.page.selector = &selector{Selection: req.Select}
	}
	w.page.rest = l.counts.WithoutGaps(w.page.rest, l.at, l.unwritten)
}

// usePast takes the count from past, if that has it or that of an earlier page.
func (w *walk) usePast(past *pastCounts, l *layers) {
	count, known := past.lookup(l.at, w.req.Range)
	if keys := w.req.Range; !known && !keys.Empty() {
		if earlier := past.earlierPage(l.at, keys); earlier != nil && !l.canCount(keys) {
			count, known, w.passed = earlier.count, true, &walk{}
			passed := kv.Range{Start: earlier.keys.Start, End: keys.Start}
			w.passed.begin(kv.RangeRequest{Range: passed, CountOnly: true}, l)
		}
	}
	if known {
		w.page.response.Count, w.req.WantCount = count, false
	}
	if known && w.req.CountOnly {
		w.page.rest = nil
	}
	w.past = past
}

// sharesCount reports whether all that is left is a count that other requests may need too.
func (w *walk) sharesCount() bool { return w.past != nil && w.page.onlyCounts() }

// advance reads as many more keys as p allows; all if p is nil. It returns ErrUnfinished
// if some are left.
func (w *walk) advance(l layers, p *Progress) error {
	if w.passed != nil {
		if err := w.passed.advance(l, p); err != nil {
			return err
		}
		w.page.response.Count -= w.passed.page.response.Count
		w.page.walked += w.passed.page.walked
		w.passed = nil
	}
	before := l.budget.spent
	if l.budget.spent += w.spent; w.done {
		return w.err
	}
	keysLeft := new(math.MaxInt)
	if p != nil {
		keysLeft = &p.keysLeft
	}
	l.deleted, w.page.budget = true, l.budget
	if w.sharesCount() {
		w.past.resume(l.at, &w.page)
	}
	w.done, w.err = w.page.read(&l, keysLeft)
	w.spent = l.budget.spent - before
	switch {
	case w.err != nil:
		w.done = true
	case !w.done:
		if w.sharesCount() {
			w.past.suspend(l.at, &w.page)
		}
		return ErrUnfinished
	case w.past != nil:
		w.past.learn(l.at, &w.req, &w.page.response)
	}
	return w.err
}
