package kvfake

import (
	"bytes"
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

var _ kv.RecordStore = (*Store)(nil)

type record struct {
	kv.Record
	// ends has the length of the data at each version that was appended to.
	ends map[uint64]int
}

// Record implements kv.RecordStore.
func (s *Store) Record(
	_ context.Context, name kv.RecordName, known uint64,
) (kv.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.records[name].Record
	if end, ok := s.records[name].ends[known]; ok {
		r.Data, r.IsTail = r.Data[end:], true
	}
	if r.Data = slices.Clip(r.Data); r.Version == known {
		r.Data = nil
	}
	return r, nil
}

// LocalRecord implements kv.RecordStore.
func (s *Store) LocalRecord(name kv.RecordName) (r kv.Record, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records[name].Record, true
}

// ReplaceRecord implements kv.RecordStore.
func (s *Store) ReplaceRecord(
	_ context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(data) > kv.RecordBytesMax:
		return 0, kv.ErrTooLarge
	case s.records[name].Version != version:
		return 0, kv.ErrConflict
	}
	if s.records == nil {
		s.records = map[kv.RecordName]record{}
	}
	s.records[name] = record{
		kv.Record{Version: version + 1, Data: bytes.Clone(data)}, map[uint64]int{},
	}
	return version + 1, nil
}

// AppendRecord implements kv.RecordStore.
func (s *Store) AppendRecord(
	_ context.Context, name kv.RecordName, version uint64, tail []byte,
) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.records[name]
	switch {
	case r.Version != version || version == 0:
		return 0, kv.ErrConflict
	case len(r.Data)+len(tail) > kv.RecordBytesMax:
		return 0, kv.ErrTooLarge
	}
	r.ends[version] = len(r.Data)
	r.Version, r.Data = version+1, append(r.Data, tail...)
	s.records[name] = r
	return r.Version, nil
}
