package mvcc

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// cursor iterates over the keys of a range in one layer, in one direction.
type cursor interface {
	// next moves to the next key; false at the end and after an error.
	next() bool
	// version returns the current key's version, which may be a tombstone. Its slices
	// are valid until next is called.
	version() version
	err() error
	close() error
}

// scan yields the live keys of r with their versions, ascending, or descending if
// reverse. The slices are valid until the next step. An error ends the scan.
func (l *layers) scan(r kv.Range, reverse bool) iter.Seq2[version, error] {
	return func(yield func(version, error) bool) {
		if len(l.cleared) == 0 {
			l.scanPart(r, reverse, yield)
			return
		}
		parts := l.uncleared(r)
		if reverse {
			slices.Reverse(parts)
		}
		for _, part := range parts {
			if !l.scanPart(part, reverse, yield) {
				return
			}
		}
	}
}

// scanPart scans a range without cleared keys. It reports whether the scan continues
// after it.
func (l *layers) scanPart(r kv.Range, reverse bool, yield func(version, error) bool) bool {
	if r.Empty() {
		return true
	}
	m := merger{reverse: reverse, deleted: l.deleted}
	err := m.open(l, r)
	if err == nil {
		err = m.run(yield)
	}
	if err = errors.Join(err, m.close()); err != nil && !errors.Is(err, errStopped) {
		yield(version{}, err)
	}
	return err == nil
}

// errStopped means that the caller of a scan has stopped it.
var errStopped = errors.New("mvcc: stopped")

// merger merges the cursors of several layers into one.
type merger struct {
	// heads are the cursors that have a key left, from the top layer to the bottom one.
	heads   []head
	reverse bool
	// deleted makes the merger yield deleted keys too.
	deleted bool
}

type head struct {
	cursor
	v    version
	live bool
}

// open moves to the first key of every layer.
func (m *merger) open(l *layers, r kv.Range) error {
	if l.own != nil && len(l.own.writes) > 0 {
		m.heads = append(m.heads, head{cursor: newOwnCursor(l.own, r, m.reverse)})
	}
	if l.overlay != nil && l.overlay.Len() > 0 {
		m.heads = append(m.heads, head{cursor: newOverlayCursor(l.overlay, l.at, r, m.reverse)})
	}
	stored, err := newStoredCursor(l, r, m.reverse)
	if err != nil {
		return err
	}
	m.heads = append(m.heads, head{cursor: stored})
	for i := range m.heads {
		if err := m.heads[i].step(); err != nil {
			return err
		}
	}
	return nil
}

func (m *merger) run(yield func(version, error) bool) error {
	for {
		top := m.top()
		if top == nil {
			return nil
		}
		if (m.deleted || !top.v.Tombstone) && !yield(top.v, nil) {
			return errStopped
		}
		if err := m.pass(top); err != nil {
			return err
		}
	}
}

// top returns the head with the next key, nil at the end. Among equal keys the upper
// layer wins.
func (m *merger) top() *head {
	var top *head
	for i := range m.heads {
		h := &m.heads[i]
		if h.live && (top == nil || m.before(h, top)) {
			top = h
		}
	}
	return top
}

func (m *merger) before(a, b *head) bool {
	if m.reverse {
		a, b = b, a
	}
	return bytes.Compare(a.v.key, b.v.key) < 0
}

// pass moves every head past top's key. top itself moves last, because that invalidates
// the key.
func (m *merger) pass(top *head) error {
	for i := range m.heads {
		h := &m.heads[i]
		if h != top && h.live && bytes.Equal(h.v.key, top.v.key) {
			if err := h.step(); err != nil {
				return err
			}
		}
	}
	return top.step()
}

func (h *head) step() error {
	if h.live = h.next(); h.live {
		h.v = h.version()
		return nil
	}
	return h.err()
}

func (m *merger) close() error {
	var err error
	for i := range m.heads {
		err = errors.Join(err, m.heads[i].close())
	}
	return err
}
