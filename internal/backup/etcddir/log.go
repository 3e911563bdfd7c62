package etcddir

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

// raftLog is etcd's log since its last snapshot.
type raftLog struct {
	owner    etcdserverpb.Metadata
	snapshot *walpb.Snapshot
	// entries follow the snapshot without a gap.
	entries []*raftpb.Entry
	commit  uint64

	// dir has the files, which may have earlier snapshots and entries.
	dir       string
	snapshots []*walpb.Snapshot
	// older has the entries up to the snapshot that were asked for.
	mu    sync.Mutex
	older []*raftpb.Entry
}

func readLog(dir string) (_ *raftLog, err error) {
	defer catchPanic(&err)
	snapshots, err := wal.ValidSnapshotEntries(etcdLogger(), dir)
	if err != nil {
		return nil, err
	}
	if len(snapshots) == 0 {
		return nil, errors.New("its first files are missing")
	}
	l := &raftLog{snapshot: snapshots[len(snapshots)-1], dir: dir, snapshots: snapshots}
	owner, state, entries, err := readAfter(dir, l.snapshot)
	if err != nil {
		return nil, err
	}
	l.entries, l.commit = entries, state.GetCommit()
	if last := l.snapshot.GetIndex() + uint64(len(entries)); last < l.commit {
		return nil, fmt.Errorf("it ends at index %d, but %d was committed", last, l.commit)
	}
	return l, proto.Unmarshal(owner, &l.owner)
}

func readAfter(
	dir string, start *walpb.Snapshot,
) (owner []byte, _ *raftpb.HardState, _ []*raftpb.Entry, _ error) {
	files, err := wal.OpenForRead(etcdLogger(), dir, start)
	if err != nil {
		return nil, nil, nil, err
	}
	defer files.Close() // it fails for a log that is only read
	return files.ReadAll()
}

// after returns the entries after an index, which is not below the snapshot's.
func (l *raftLog) after(index uint64) []*raftpb.Entry {
	return l.entries[min(index-l.snapshot.GetIndex(), uint64(len(l.entries))):]
}

// reconcile drops the entries of a deposed leader that a snapshot or the database has overtaken,
// and returns the member's position. The arguments describe the last entry in the database.
func (l *raftLog) reconcile(appliedTerm, applied uint64) lifecycle.EtcdPosition {
	at := lifecycle.EtcdPosition{Term: max(appliedTerm, l.snapshot.GetTerm()), Index: applied}
	if stale := slices.IndexFunc(l.entries, func(e *raftpb.Entry) bool {
		return e.GetIndex() > max(l.commit, applied) && e.GetTerm() < at.Term
	}); stale >= 0 {
		l.entries = l.entries[:stale]
	}
	if n := len(l.entries); n > 0 {
		last := l.entries[n-1]
		at.Term, at.Index = max(at.Term, last.GetTerm()), max(at.Index, last.GetIndex())
	}
	return at
}

// etcdLogger returns a logger that writes nothing, and panics where etcd would end the process.
func etcdLogger() *zap.Logger {
	return zap.NewNop().WithOptions(zap.WithFatalHook(panicHook{}), zap.WithPanicHook(panicHook{}))
}

type panicHook struct{}

// OnWrite implements zapcore.CheckWriteHook.
func (panicHook) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	facts := zapcore.NewMapObjectEncoder()
	for _, field := range fields {
		field.AddTo(facts)
	}
	panic(fmt.Sprint(entry.Message, ": ", facts.Fields))
}

// catchPanic turns a panic into an error. etcd's packages panic at damaged data and at a full disk.
func catchPanic(err *error) {
	if reason := recover(); reason != nil {
		*err = fmt.Errorf("%v", reason)
	}
}
