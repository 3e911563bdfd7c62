package etcddir

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

// Committed returns the last index that the member knows to be committed. Up to there, all newer
// logs have the same entries.
func (d *Dir) Committed() uint64 { return max(d.log.commit, d.db.index) }

// Tail returns the encoded entries after an index: at least one, and no more once they have
// bytesMax. It may be called concurrently with any method but Close.
func (d *Dir) Tail(index uint64, bytesMax int) (tail [][]byte, err error) {
	entries, err := d.log.reachBack(index)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("it has no entry %d", index+1)
	}
	for _, entry := range entries {
		data, _ := proto.Marshal(entry) // no error for what was decoded
		if tail, bytesMax = append(tail, data), bytesMax-len(data); bytesMax <= 0 {
			break
		}
	}
	return tail, nil
}

// CatchUp makes Export and Examine apply the log that ends at a position. tail has its entries
// after Committed.
func (d *Dir) CatchUp(end lifecycle.EtcdPosition, tail [][]byte) error {
	entries := slices.Clone(d.log.after(d.db.index)[:d.Committed()-d.db.index])
	for _, data := range tail {
		entry := new(raftpb.Entry)
		if err := proto.Unmarshal(data, entry); err != nil {
			return err
		}
		entries = append(entries, entry)
	}
	if last := d.db.index + uint64(len(entries)); last != end.Index {
		return fmt.Errorf("it ends at index %d, not at %d", end.Index, last)
	}
	d.unapplied, d.end = entries, end
	return nil
}

// reachBack returns entries that follow an index, which may be below the snapshot's.
func (l *raftLog) reachBack(index uint64) (_ []*raftpb.Entry, err error) {
	if index >= l.snapshot.GetIndex() {
		return l.after(index), nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	count := l.snapshot.GetIndex() - index
	if uint64(len(l.older)) < count {
		if l.older, err = l.readOlder(index); err != nil {
			return nil, err
		}
	}
	return l.older[uint64(len(l.older))-count:], nil
}

// readOlder reads the entries after an index, up to the last snapshot.
func (l *raftLog) readOlder(index uint64) (_ []*raftpb.Entry, err error) {
	defer catchPanic(&err)
	start := &walpb.Snapshot{Index: &index}
	for _, s := range l.snapshots {
		if s.GetIndex() == index {
			start = s // its term has to match
		}
	}
	_, _, entries, err := readAfter(l.dir, start)
	if err != nil && !errors.Is(err, wal.ErrSnapshotNotFound) {
		return nil, fmt.Errorf("it no longer has all entries after %d (%w)", index, err)
	}
	for _, s := range l.snapshots {
		if n := s.GetIndex() - index; s.GetIndex() > index &&
			(n > uint64(len(entries)) || entries[n-1].GetTerm() != s.GetTerm()) {
			return nil, fmt.Errorf("a snapshot has replaced its entries up to %d", s.GetIndex())
		}
	}
	return slices.Clone(entries[:l.snapshot.GetIndex()-index]), nil
}
