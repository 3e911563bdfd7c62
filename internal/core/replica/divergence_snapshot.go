package replica

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// NewIngest begins to receive a snapshot as of an index, which replaces the spans of SnapshotSpans.
// Any goroutine may call it.
//
// Raft compares no logs for a snapshot. So Finish returns ErrDiverged if it lacks the last write of
// the replica here, although no compaction has passed that.
func NewIngest(
	e engine.Engine, desc *placement.Descriptor, index uint64,
) (engine.Ingest, []engine.Span, error) {
	view := e.NewSnapshot()
	defer func() { _ = view.Close() }()
	spans, err := SnapshotSpans(view, desc)
	if err != nil {
		return nil, nil, err
	}
	in := &checkedIngest{shard: desc.Shard}
	if err := in.expectLastWrite(view, desc.Range(), index); err != nil {
		return nil, nil, err
	}
	if in.Ingest, err = e.NewIngest(spans); err != nil {
		return nil, nil, err
	}
	return in, spans, nil
}

// checkedIngest looks for one version in a snapshot.
type checkedIngest struct {
	engine.Ingest
	shard kv.ShardID
	// key and value are as stored. key is nil once nothing is expected.
	key, value []byte
	revision   kv.Revision
	emptiedAt  uint64
}

func (in *checkedIngest) expectLastWrite(view engine.Reader, keys kv.Range, index uint64) error {
	switch applied, err := AppliedIn(view, in.shard); {
	case errors.Is(err, ErrNoState):
		return nil
	case err != nil || applied >= index: // it has caught up by the log, and will refuse
		return err
	}
	mode, err := loadMode(view, in.shard)
	if err != nil || mode.Mode.Replays() { // its source decides what the history is
		return err
	}
	history := keyspace.HistorySpan(in.shard, 0, 0)
	it, err := view.NewIter(history.Start, history.End)
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	if !it.Last() || !keys.Contains(it.Value()) {
		return it.Error()
	}
	if _, in.revision, _, err = keyspace.ParseHistoryKey(it.Key()); err != nil {
		return err
	}
	key := keyspace.VersionKey(nil, it.Value(), in.revision)
	if in.shard.IsTenant() {
		key = keyspace.ToTenant(nil, in.shard, key)
	}
	if in.value, err = view.Get(key); errors.Is(err, engine.ErrNotFound) {
		return nil // it is swept
	}
	in.key, in.emptiedAt = key, mode.emptiedAt
	return err
}

// Add implements engine.Ingest.
func (in *checkedIngest) Add(key, value []byte) error {
	if in.key != nil && in.accountsForVersion(key, value) {
		in.key = nil
	}
	return in.Ingest.Add(key, value)
}

// accountsForVersion reports whether a pair is the version, or the reason why it is gone.
func (in *checkedIngest) accountsForVersion(key, value []byte) bool {
	if !bytes.HasPrefix(key, []byte{byte(keyspace.SpaceMeta)}) {
		// A transaction that is applied in parts may put a key after it has deleted it.
		return bytes.Equal(key, in.key) &&
			(len(in.value) == keyspace.TombstoneBytes || bytes.Equal(value, in.value))
	}
	switch _, kind, _, _ := keyspace.ParseMetaKey(key); kind {
	case keyspace.KindCompacted:
		floor, err := keyspace.ParseApplied(value)
		return err == nil && floor.Revision >= in.revision
	case keyspace.KindMode:
		mode, err := decodeMode(value)
		return err == nil && mode.emptiedAt != in.emptiedAt
	}
	return false
}

// Finish implements engine.Ingest.
func (in *checkedIngest) Finish() error {
	if in.key != nil {
		return fmt.Errorf("%w: it has a write at revision %d that the leader's snapshot lacks",
			ErrDiverged, int64(in.revision))
	}
	return in.Ingest.Finish()
}
