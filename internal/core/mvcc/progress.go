package mvcc

import (
	"errors"
	"math"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
)

// ErrUnfinished means that a request has used up its time slice. See Progress.
var ErrUnfinished = errors.New("mvcc: the time slice is used up")

// Progress is the position of a request that runs in parts, one in each time slice. The zero
// value is a request that has not begun. A nil Progress has no limit.
//
// For each part, call NextPart and then Evaluate, View.Range or View.MultiRead. If that returns
// ErrUnfinished, the same call in the next part resumes where it stopped. Nothing is read twice,
// so the caller must keep the request's keys unchanged meanwhile, with no write to them in flight.
type Progress struct {
	parts int
	// keysMax is the budget of this part and keysLeft its rest, in the unit of package cost.
	keysLeft, keysMax int
	// floor is the compaction floor at the first part.
	floor kv.Revision
	// bytes is the size of the ranges that are complete.
	bytes int
	// These hold the suspended range, transaction and MultiRead.
	walk  *walk
	txn   *evaluator
	reads multiRead
}

// NextPart begins a part with a positive budget, in the unit of package cost. The part's last
// step may exceed it.
func (p *Progress) NextPart(budget int) {
	p.parts++
	p.keysLeft, p.keysMax = budget, budget
}

// Cost returns how much of its budget this part has used.
func (p *Progress) Cost() int { return p.keysMax - p.keysLeft }

// Parts returns the number of parts so far.
func (p *Progress) Parts() int { return p.parts }

// Begun reports whether a part has run.
func (p *Progress) Begun() bool { return p.parts > 0 }

// Bytes returns the size of the keys and values that ranges have kept for the response.
func (p *Progress) Bytes() int {
	if p.walk == nil {
		return p.bytes
	}
	return p.bytes + p.walk.page.bytes
}

func (p *Progress) noteFloor(floor kv.Revision) {
	if p != nil && p.parts == 1 {
		p.floor = floor
	}
}

func (p *Progress) exhausted() bool { return p != nil && p.keysLeft <= 0 }

// endStep ends a compare or an operation, and charges its seeks.
func (p *Progress) endStep(seeks int) {
	if p != nil {
		p.bytes, p.walk = p.Bytes(), nil
		p.keysLeft -= seeks * cost.Seek
	}
}

// currentWalk returns the walk of this step. It is new unless the last part stopped in it.
func (p *Progress) currentWalk() *walk {
	if p == nil {
		return &walk{}
	}
	if p.walk == nil {
		p.walk = &walk{}
	}
	return p.walk
}

// walk is the state of one range of a request.
type walk struct {
	req  kv.RangeRequest
	page page
	// spent is what the request had taken of its bytes when the walk was suspended.
	spent int
	// past, if set, has the counts at its revision: see countPast.
	past *rangestat.Index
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
		w.page.selector = newSelector(req.Select)
	}
	w.page.rest = l.counts.WithoutGaps(w.page.rest, l.at, l.unwritten)
}

// advance reads as many more keys as p allows; all if p is nil. It returns ErrUnfinished
// if some are left.
func (w *walk) advance(l layers, p *Progress) error {
	l.budget.spent = max(l.budget.spent, w.spent)
	keysLeft := new(math.MaxInt)
	if p != nil {
		keysLeft = &p.keysLeft
	}
	l.deleted, w.page.budget = true, l.budget
	done, err := w.page.read(&l, keysLeft)
	w.spent = l.budget.spent
	if err == nil && !done {
		return ErrUnfinished
	}
	return err
}
