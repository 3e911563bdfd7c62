package mvcc

import (
	"bytes"
	"errors"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Size tracks the bytes of a tenant's versions. It adds writes as they are applied. A sweep does
// not read what it deletes, so all versions are measured again after one.
type Size struct {
	bytes int64
	// stale means that another measurement has to begin.
	stale bool
	// next is where the measurement continues, nil if none runs. It reads the versions up to the
	// revision upTo. measured has those so far, and all writes since it began.
	next     []byte
	upTo     kv.Revision
	measured int64
}

// versionOverheadBytes is about what a stored version has beside its key and value.
const versionOverheadBytes = 16

// Bytes returns the size. It is too low until the first measurement has ended.
func (s *Size) Bytes() int64 { return max(s.bytes, s.measured) }

// Add adds applied writes.
func (s *Size) Add(writes []Write) {
	for i := range writes {
		n := int64(len(writes[i].Key) + len(writes[i].Value) + versionOverheadBytes)
		s.bytes, s.measured = s.bytes+n, s.measured+n
	}
}

// Invalidate asks for a measurement that begins after this call.
func (s *Size) Invalidate() { s.stale = true }

// IsMeasuring reports whether Measure has something to do.
func (s *Size) IsMeasuring() bool { return s.stale || s.next != nil }

// Measure reads up to count versions, and returns their number. applied is the last revision in r.
// After an error the size stays as it was.
func (s *Size) Measure(r engine.Reader, applied kv.Revision, count int) (read int, err error) {
	all := keyspace.VersionSpan(kv.Range{})
	if s.next == nil {
		s.stale, s.next, s.upTo, s.measured = false, all.Start, applied, 0
	}
	it, err := r.NewIter(s.next, all.End)
	if s.next = nil; err != nil {
		return 0, err
	}
	for on := it.First(); on && err == nil; on, read = it.Next(), read+1 {
		key, rev := it.Key(), kv.Revision(0)
		if read == count {
			s.next = bytes.Clone(key)
			break
		}
		if _, rev, err = keyspace.SplitVersionKey(key); rev <= s.upTo {
			s.measured += int64(len(key) + it.ValueBytes())
		}
	}
	if err = errors.Join(err, it.Error(), it.Close()); err == nil && s.next == nil {
		s.bytes = s.measured
	}
	return read, err
}
