package kvfake

import (
	"bytes"
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

var _ kv.RecordStore = (*Store)(nil)

// Record implements kv.RecordStore.
func (s *Store) Record(
	_ context.Context, name kv.RecordName, known uint64,
) (kv.Record, error) {
	r, _ := s.LocalRecord(name)
	if r.Version == known {
		r.Data = nil
	}
	return r, nil
}

// LocalRecord implements kv.RecordStore.
func (s *Store) LocalRecord(name kv.RecordName) (r kv.Record, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records[name], true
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
		s.records = map[kv.RecordName]kv.Record{}
	}
	s.records[name] = kv.Record{Version: version + 1, Data: bytes.Clone(data)}
	return version + 1, nil
}
