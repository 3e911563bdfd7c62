package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/kv"
)

// errClosed is the error of a closed log.
var errClosed = fmt.Errorf("raft log: %w", kv.ErrStopped)

// Log is the log of all groups of a node.
type Log struct {
	opts   Options
	logger *slog.Logger

	// writeMu serialises Append, Sync, Remove and Close.
	writeMu sync.Mutex
	files   files
	batch   batch
	// broken is the first write or sync error. It is sticky.
	broken error
	// round numbers the Appends.
	round uint64
	// evictHand and rewriteHand are the round-robin positions in order.
	evictHand, rewriteHand int
	// noter may be nil. notes is the buffer for its notes.
	noter Noter
	notes []Note

	cached   atomic.Int64
	stats    stats
	removals removals

	mu     sync.RWMutex
	groups map[kv.ShardID]*Group
	order  []*Group // by creation; only ever grows
	// unsaved lists the groups whose truncation is not written yet.
	unsaved []*Group
}

// Open recovers the log in a directory, or creates a new one. It drops a torn tail, left
// by unsynced writes after a crash. Any other failed check returns kv.ErrCorrupt, file
// and offset, and a newer format ErrNewerVersion; in both cases the files are untouched.
//
// Open reads the whole log before it returns. All recovered data is then on stable
// storage.
func Open(opts Options) (*Log, error) {
	opts, err := opts.withDefaults()
	if err != nil {
		return nil, err
	}
	l := &Log{opts: opts, logger: opts.Logger, groups: map[kv.ShardID]*Group{}}
	l.files = files{opts: opts, stats: &l.stats}
	if err := l.open(); err != nil {
		return nil, errors.Join(err, l.files.close())
	}
	return l, nil
}

func (l *Log) open() error {
	if err := l.files.makeDir(); err != nil {
		return err
	}
	r := replay{fs: l.opts.FS, dir: l.opts.Dir, log: l}
	err := r.run()
	l.files.segments = r.segments
	if err != nil {
		return err
	}
	l.files.spares, l.files.nextSeq = r.leftovers, r.nextSeq
	if err := l.files.resume(r.synced, r.clean); err != nil {
		return err
	}
	if r.noteErr != nil {
		l.logger.Warn("raft log: replaced the damaged note of how far it was synced",
			"error", r.noteErr)
	}
	if r.tornFile != "" {
		l.logger.Warn("raft log: dropped an incomplete, unacknowledged write at its end",
			"file", r.tornFile, "offset", r.tornOffset)
	}
	l.updateStats()
	return nil
}

// Group returns a shard's log, which is empty if there is none yet.
func (l *Log) Group(shard kv.ShardID) *Group {
	l.mu.RLock()
	g := l.groups[shard]
	l.mu.RUnlock()
	if g != nil {
		return g
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.groups[shard]; g != nil {
		return g
	}
	g = &Group{log: l, shard: shard}
	l.groups[shard] = g
	l.order = append(l.order, g)
	return g
}

// Groups returns the shards in the log, in order.
func (l *Log) Groups() []kv.ShardID {
	var out []kv.ShardID
	for _, g := range l.groupList() {
		if g.shard < firstNote && !g.empty() {
			out = append(out, g.shard)
		}
	}
	slices.Sort(out)
	return out
}

// groupList returns all groups by creation. It must not be modified.
func (l *Log) groupList() []*Group {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.order[:len(l.order):len(l.order)]
}

func (l *Log) markUnsaved(g *Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsaved = append(l.unsaved, g)
}

// takeUnsaved returns the groups that were truncated since the last call.
func (l *Log) takeUnsaved() []*Group {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.unsaved
	l.unsaved = nil
	return list
}

// Sync returns once everything appended so far is on stable storage. With SyncOS it does
// nothing. After an error the state of the disk is unknown, and the log is unusable.
func (l *Log) Sync() error {
	if err := l.syncData(); err != nil {
		return err
	}
	return l.mark()
}

// syncData is Sync without updating the watermark file.
func (l *Log) syncData() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	err := l.onFiles((*files).sync)
	if err == nil {
		l.removals.synced()
	}
	if err == nil && l.noter != nil {
		l.noter.Synced()
	}
	return err
}

// mark records the synced offset.
func (l *Log) mark() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return l.onFiles((*files).mark)
}

// onFiles runs one step of Sync, unless the log is broken or uses SyncOS. l.writeMu is held.
func (l *Log) onFiles(do func(*files) error) error {
	if l.broken != nil {
		return l.broken
	}
	if l.opts.Sync == SyncOS {
		return nil
	}
	return l.failOn(do(&l.files))
}

// Close syncs and closes the files. Groups must no longer be in use; every
// later call fails.
func (l *Log) Close() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if errors.Is(l.broken, errClosed) {
		return nil
	}
	var err error
	if l.broken == nil {
		err = l.files.seal()
	}
	l.broken = errClosed
	return errors.Join(err, l.files.close())
}

// failOn marks the log as broken if err is not nil, and returns err.
func (l *Log) failOn(err error) error {
	if err != nil && l.broken == nil {
		l.broken = fmt.Errorf("the raft log can't be used after a failed write: %w", err)
	}
	return err
}
