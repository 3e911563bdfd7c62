package mvcc

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/miruvor/miruvor/internal/kv"
)

// ErrPending means that a compare depends on a revision that is not known yet. Evaluate
// the transaction again once the proposals in flight have their revisions.
var ErrPending = errors.New("mvcc: a compare waits for a revision")

// verdict is the result of a compare. Unknown leads to ErrPending.
type verdict uint8

const (
	holds verdict = iota
	fails
	unknown
)

// chooseBranch runs the remaining compares of a transaction, and reports whether all hold. One
// false compare decides, even if others are unknown.
func (e *evaluator) chooseBranch(f *frame) (bool, error) {
	for list := f.req.Compares; f.compared < len(list); f.compared++ {
		if e.view.Progress.exhausted() {
			return false, ErrUnfinished
		}
		c := &list[f.compared]
		v, err := e.compare(c)
		if err != nil {
			return false, err
		}
		seeks := 1
		if f.compared > 0 && len(c.RangeEnd) == 0 && bytes.Equal(c.Key, list[f.compared-1].Key) {
			seeks = 0 // see lookupCache
		}
		e.view.Progress.endStep(seeks)
		if v == fails {
			return false, nil
		}
		f.pending = f.pending || v == unknown
	}
	if f.pending {
		return false, ErrPending
	}
	return true, nil
}

// compare evaluates a compare on a key or on every key of a range. If no key exists, it
// uses a version of zeros.
func (e *evaluator) compare(c *kv.Compare) (verdict, error) {
	if e.view.Answers != nil && (len(c.RangeEnd) > 0 || c.Tombstone) {
		if pairs, ok, err := e.view.Answers.Compared(c); ok {
			return comparePairs(c, pairs), err
		}
	}
	if len(c.RangeEnd) > 0 {
		return e.compareRange(c)
	}
	if c.Tombstone {
		rev, err := e.lastWrite(c.Key)
		return compareRevision(c, rev, e.view.assigned()), err
	}
	v, live, err := e.live(c.Key, c.Target == kv.CompareValue)
	if err != nil {
		return unknown, err
	}
	if !live {
		return compareMissing(c), nil
	}
	return compareVersion(c, &v, e.view.assigned()), nil
}

func (e *evaluator) compareRange(c *kv.Compare) (verdict, error) {
	w := e.view.Progress.currentWalk()
	if w.isNew() {
		w.begin(c.Read(c.Keys()), &e.layers)
	}
	w.page.visit = func(v version) (more bool, err error) {
		if result := compareVersion(c, &v, e.view.assigned()); result != holds {
			w.verdict = result
		}
		w.found = true
		return w.verdict != fails, nil
	}
	if err := w.advance(e.layers, e.view.Progress); err != nil {
		return unknown, err
	}
	if !w.found {
		return compareMissing(c), nil
	}
	return w.verdict, nil
}

// Holds reports whether a compare is true for the keys that a read of its range has returned.
func Holds(c *kv.Compare, pairs []kv.KeyValue) bool { return comparePairs(c, pairs) == holds }

// comparePairs evaluates a compare on stored keys.
func comparePairs(c *kv.Compare, pairs []kv.KeyValue) verdict {
	if len(pairs) == 0 {
		return compareMissing(c)
	}
	for i := range pairs {
		if v := versionOf(&pairs[i]); compareVersion(c, &v, 0) == fails {
			return fails
		}
	}
	return holds
}

// keepDeciding makes a page keep only the key that decides a compare: see View.MultiRead.
func (p *page) keepDeciding(c *kv.Compare) {
	p.visit = func(v version) (more bool, err error) {
		failed := compareVersion(c, &v, 0) == fails
		if failed || len(p.response.KVs) == 0 {
			p.response.KVs = nil
			p.take(v)
		}
		return !failed, p.err
	}
}

// compareMissing evaluates a compare on a missing key. Compares of its value are always
// false.
func compareMissing(c *kv.Compare) verdict {
	if c.Target == kv.CompareValue {
		return fails
	}
	return relate(c.Relation, cmp.Compare(0, c.Number))
}

func compareVersion(c *kv.Compare, v *version, assigned kv.Revision) verdict {
	switch c.Target {
	case kv.CompareCreate:
		return compareRevision(c, v.Create, assigned)
	case kv.CompareMod:
		return compareRevision(c, v.mod, assigned)
	case kv.CompareVersion:
		return relate(c.Relation, cmp.Compare(v.Count, c.Number))
	case kv.CompareLease:
		return relate(c.Relation, cmp.Compare(int64(v.Lease), c.Number))
	}
	return relate(c.Relation, bytes.Compare(v.Value, c.Value))
}

func (v *View) assigned() kv.Revision { return cmp.Or(v.Assigned, v.Current) }

// compareRevision compares a revision that may be provisional. The real one will be
// greater than assigned and less than any provisional one; a compare with a revision in
// between is unknown.
func compareRevision(c *kv.Compare, rev, assigned kv.Revision) verdict {
	operand := kv.Revision(c.Number)
	if IsProvisional(rev) {
		switch {
		case operand <= assigned:
			return relate(c.Relation, +1)
		case operand > kv.RevisionMax:
			return relate(c.Relation, -1)
		}
		return unknown
	}
	return relate(c.Relation, cmp.Compare(rev, operand))
}

// relate applies a relation to the sign of a comparison.
func relate(relation kv.Relation, sign int) verdict {
	var ok bool
	switch relation {
	case kv.Equal:
		ok = sign == 0
	case kv.NotEqual:
		ok = sign != 0
	case kv.Greater:
		ok = sign > 0
	case kv.Less:
		ok = sign < 0
	}
	if ok {
		return holds
	}
	return fails
}
