package mvcc

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Apply adds a transaction's writes to a batch: each key's version, its history entry,
// and changes of the lease index. It refuses writes with impossible revisions with
// kv.ErrCorrupt; the batch must then not be committed. It updates derived, which may be
// nil.
func Apply(
	b engine.Batch, derived *Derived, shard kv.ShardID, rev kv.Revision, writes []Write,
) error {
	part := Part{Writes: writes}
	if err := ApplyVersions(b, derived, shard, rev, part); err != nil {
		return err
	}
	return IndexPart(b, shard, rev, part, kv.Range{})
}

// ApplyVersions is Apply for a shard's part of a transaction, without the history and the lease
// index: IndexPart must add them to the same batch.
func ApplyVersions(
	b engine.Batch, derived *Derived, shard kv.ShardID, rev kv.Revision, part Part,
) error {
	if err := part.Check(rev); err != nil {
		return fmt.Errorf("shard %v: %w", shard, err)
	}
	s := getScratch()
	defer s.release()
	for i := range part.Writes {
		w := &part.Writes[i]
		s.key = keyspace.VersionKey(s.key[:0], w.Key, rev)
		s.head = w.appendHead(s.head[:0])
		if err := b.SetJoined(s.key, s.head, w.Value); err != nil {
			return err
		}
	}
	if derived != nil {
		derived.Applied(rev, part.Writes)
	}
	return nil
}

// IndexPart adds history and lease index entries for those writes of a part that are in keys.
// shard is the one that applies them, or one that is about to take over the keys.
func IndexPart(
	b engine.Batch, shard kv.ShardID, rev kv.Revision, part Part, keys kv.Range,
) error {
	s := getScratch()
	defer s.release()
	for i := range part.Writes {
		if w := &part.Writes[i]; keys.Contains(w.Key) {
			s.key = keyspace.HistoryKey(s.key[:0], shard, rev, part.sub(i))
			if err := b.Set(s.key, w.Key); err != nil {
				return err
			}
		}
	}
	// One space after the other: the engine takes a large batch faster if it is nearly sorted.
	for i := range part.Writes {
		if w := &part.Writes[i]; keys.Contains(w.Key) {
			if err := s.index(b, shard, w); err != nil {
				return err
			}
		}
	}
	return nil
}

// index adds a write's changes of the lease index to a batch.
func (s *scratch) index(b engine.Batch, shard kv.ShardID, w *Write) error {
	if w.Lease == w.PrevLease {
		return nil
	}
	if w.PrevLease != 0 {
		s.key = keyspace.LeaseIndexKey(s.key[:0], shard, w.PrevLease, w.Key)
		if err := b.Delete(s.key); err != nil {
			return err
		}
	}
	if w.Lease == 0 {
		return nil
	}
	s.key = keyspace.LeaseIndexKey(s.key[:0], shard, w.Lease, w.Key)
	return b.Set(s.key, nil)
}
