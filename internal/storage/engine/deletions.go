package engine

import (
	"bytes"
	"slices"
	"sync"
)

// Compactions free the space of deleted data once they reach it. Log-structured engines
// start them when a level is full, so a shard that is compacted and then left alone may
// keep ten times its live data forever. So spans with much deleted data are compacted
// explicitly.
const (
	// ReclaimBytesMin is the least garbage for which a span is compacted.
	ReclaimBytesMin = 1 << 20
	// ReclaimPart bounds write amplification: a span is compacted only once 1/ReclaimPart
	// of its size on disk is garbage.
	ReclaimPart = 4
)

// Everything has all keys of an engine.
var Everything = Span{Start: []byte{0}, End: []byte{0xff}}

// Deletion is a span with the size of its deleted data.
type Deletion struct {
	Span
	Bytes int64
}

// Deletions sums up the calls of Engine.Reclaim by span. All methods are safe for concurrent use.
type Deletions struct {
	mu    sync.Mutex
	spans []Deletion
}

// Add adds deleted bytes to a span's count. A negative number subtracts bytes that were freed.
func (d *Deletions) Add(span Span, deleted int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.spans, func(s Deletion) bool {
		return bytes.Equal(s.Start, span.Start) && bytes.Equal(s.End, span.End)
	})
	if i < 0 {
		i = len(d.spans)
		d.spans = append(d.spans, Deletion{Span: Span{
			Start: bytes.Clone(span.Start), End: bytes.Clone(span.End),
		}})
	}
	if d.spans[i].Bytes += deleted; d.spans[i].Bytes <= 0 {
		d.spans = slices.Delete(d.spans, i, i+1)
	}
}

// All returns the spans that have deleted data.
func (d *Deletions) All() []Deletion {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.spans)
}

// Due returns a span with enough deleted data. spanBytes is Engine.SpanBytes.
func (d *Deletions) Due(spanBytes func(Span) (uint64, error)) (due Deletion, ok bool) {
	for _, s := range d.All() {
		if s.Bytes < ReclaimBytesMin {
			continue
		}
		if used, err := spanBytes(s.Span); err == nil && uint64(s.Bytes) >= used/ReclaimPart {
			return s, true
		}
	}
	return Deletion{}, false
}
