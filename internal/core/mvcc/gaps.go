package mvcc

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// deletedKeys is a run of deleted keys that a scan has found.
type deletedKeys struct {
	first []byte
	count int
}

// isLong reports whether the run is worth remembering.
func (d *deletedKeys) isLong(l *layers) bool {
	return d.count > 0 && l.counts.GapKeys() > 0 && d.count >= l.counts.GapKeys()
}

// noteDeleted remembers long runs of deleted keys that a scan passes, so that later
// scans can skip them.
func (p *page) noteDeleted(l *layers, v *version) {
	switch {
	case l.counts == nil:
	case !v.Tombstone && p.deleted.count > 0:
		p.noteGap(l, p.before(v.key))
	case v.Tombstone:
		if p.deleted.count == 0 {
			p.deleted.first = append(p.deleted.first[:0], v.key...)
		}
		p.deleted.count++
	}
}

// before returns the keys that the page comes to before a key.
func (p *page) before(key []byte) kv.Range {
	if p.req.Reverse {
		return kv.Range{Start: kv.PointRange(key).End}
	}
	return kv.Range{End: key}
}

// skipsKeys reports whether the page may now count keys without reading them. It first reads a
// long run to its end, and forgets a short one: a run must not go on over skipped keys.
func (p *page) skipsKeys(l *layers) bool {
	if l.counts == nil || !p.onlyCounts() || p.deleted.isLong(l) {
		return false
	}
	p.deleted.count = 0
	return true
}

// noteGap remembers the run, which goes on to the end of read.
func (p *page) noteGap(l *layers, read kv.Range) {
	run := p.deleted
	p.deleted.count = 0
	if !run.isLong(l) {
		return
	}
	at := l.at
	if at == newest {
		if !l.derived.seesNewest(at) || len(l.cleared) > 0 {
			return
		}
		at = l.derived.through
	}
	gap := kv.Range{Start: run.first, End: read.End}
	if p.req.Reverse {
		gap = kv.Range{Start: read.Start, End: kv.PointRange(run.first).End}
	}
	for _, part := range l.unwritten(gap) { // deletions in flight may be lost with the leader
		l.counts.NoteGap(part, at)
	}
}

// writtenKeysMax bounds the keys that unwritten cuts a range at.
const writtenKeysMax = 64

// unwritten returns the parts of r between the keys that the layers above the engine have,
// ascending. It returns none if there are many such keys.
func (l *layers) unwritten(r kv.Range) []kv.Range {
	var written [][]byte
	collect := func(c cursor) {
		for len(written) <= writtenKeysMax && c.next() {
			written = append(written, c.version().key)
		}
		_ = c.close() // these cursors have no errors
	}
	if l.own != nil && len(l.own.writes) > 0 {
		collect(newOwnCursor(l.own, r, false))
	}
	if l.overlay != nil && l.overlay.Len() > 0 {
		collect(newOverlayCursor(l.overlay, newest, r, false))
	}
	if len(written) > writtenKeysMax {
		return nil
	}
	slices.SortFunc(written, bytes.Compare)
	var parts []kv.Range
	for _, key := range written {
		parts = append(parts, kv.Range{Start: r.Start, End: key})
		r.Start = kv.PointRange(key).End
	}
	return slices.DeleteFunc(append(parts, r), kv.Range.Empty)
}
