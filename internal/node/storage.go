package node

import (
	"cmp"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// stores are the log and the engine of a node.
type stores struct {
	engine    engine.Engine
	raftlog   *raftlog.Log
	writer    *raftlog.Writer
	disks     disks
	opened    opened
	roomWaits roomWaits
}

// opened has the durations of opening the log and the engine. The node then applies the
// log entries that the engine lacks, which shows in the shards' indexes.
type opened struct {
	log, engine time.Duration
}

// openStorage opens the log and the engine.
func (r *resources) openStorage() error {
	part := r.dir.PartBytes()
	begun := time.Now()
	if err := r.openLog(part); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	r.opened.log = time.Since(begun)
	begun = time.Now()
	files := r.disks.watchEngine(r.dir.FS)
	opts := engine.Options{
		FS: files, WaitingFS: waitingFS{files, &r.roomWaits},
		Logger: r.log, OnFlush: r.truncateLogs, OnFailure: r.engineFailed,
		Pressure: r.threads.pressure,
		OnWork:   r.cfg.OnEngineWork, MemtableBytes: r.cfg.hooks.memtableBytes,
		Compactions: compactionCount(), CacheBytes: r.cfg.blockCacheBytes(),
	}
	engineMemory(r.cfg.MemoryBytes, part, &opts)
	opts.TablesMax = tablesMax(r.cfg.FilesMax)
	e, err := storage.Open(r.dir.Desc.EngineName(), r.dir.Join(datadir.EngineDir), opts)
	if err != nil {
		return fmt.Errorf("engine: %w", err)
	}
	r.opened.engine = time.Since(begun)
	r.log.Debug("storage opened", "log_took", r.opened.log, "engine_took", r.opened.engine,
		"cache_bytes", opts.CacheBytes)
	r.engine = e
	r.writer = raftlog.NewWriter(r.raftlog, r.log, func(err error) {
		r.fail(fmt.Errorf("raft log: %w", r.dir.CauseOf(err)))
	})
	return repair.RefuseRecovering(e, r.dir.Path)
}

// engineFailed ends the node. A worker may wait for the engine for ever, so it can't
// answer its callers.
func (r *resources) engineFailed(err error) {
	r.failure.engineFailed(r.dir.CauseOf(err))
	for _, t := range r.threads.get() {
		t.refuseAll()
	}
}

func (r *resources) openLog(part int64) (err error) {
	opts := raftlog.Options{
		FS: waitingFS{r.dir.FS, &r.roomWaits}, Dir: r.dir.Join(datadir.LogDir), Logger: r.log,
		SegmentBytes: cmp.Or(r.cfg.hooks.segmentBytes, part),
		CacheBytes:   logCacheBytes(r.cfg.MemoryBytes),
	}
	switch r.cfg.Durability {
	case DurabilityOS:
		opts.Sync = raftlog.SyncOS
	case DurabilityMemory:
		opts.Sync, opts.SegmentBytes = raftlog.SyncOS, 4<<20
	}
	r.raftlog, err = raftlog.Open(opts)
	return err
}
