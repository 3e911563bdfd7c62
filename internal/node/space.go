package node

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// space measures the node's disk space. The monitor reports a full disk, which makes the node a
// failed one until it has room again (decision 11). Above its quota the node raises
// kv.AlarmNoSpace, and all nodes refuse the puts and lease grants that it would store.
type space struct {
	*resources
	raiseAlarm func(context.Context, kv.Alarm) (changed bool, err error)
	// isMapCurrent reports whether the node has had the cluster's map since it began.
	isMapCurrent func() bool
	// opened is when update first saw the replicas open. Only space.run uses it.
	opened time.Time
	// alarmSeen is when update last saw the node's alarm. Only space.run uses it. refused is true
	// if a request has since found neither room nor an alarm.
	alarmSeen time.Time
	refused   atomic.Bool

	// overQuota is true if this node has replicas, and exceeds its quota. Every write reads it.
	overQuota atomic.Bool
	// last is the last measurement.
	last atomic.Pointer[measurement]
	// engineLag is the last engine.Lag. behindCount counts the measurements of engine.Behind.
	engineLag   atomic.Int32
	behindCount atomic.Int64
	// logged is true if the excess has been logged, and not yet its end. Only space.run uses it.
	logged bool

	defragmentation defragmentation
	longKeys        longKeys
}

// measurement is the disk space at one moment.
type measurement struct {
	// usedBytes and inUseBytes are from engine.DiskUsage. quotaBytes limits inUseBytes;
	// 0 is no limit.
	usedBytes, inUseBytes, quotaBytes int64
	// freeBytes is the free space of the log's or the engine's file system, whichever
	// is nearer to being full, and reserveBytes the part of it to keep free. Both are 0
	// without a file system.
	freeBytes, reserveBytes int64
	// totalBytes is the size of that file system, diskUsedBytes what all programs store there.
	totalBytes, diskUsedBytes int64
	level                     health.Room
}

const (
	// spacePause is the time between two measurements, unless the node is quiet.
	spacePause = 200 * time.Millisecond
	// flushPause is the time between two flushes while the quota is exceeded. Only a flush tells
	// the engine how much space deletions free, and how well new data is compressed.
	flushPause = time.Second
	// alarmTimeout bounds a try to raise the alarm.
	alarmTimeout = 2 * timing.Commit
)

// measure measures the disk space.
func (s *space) measure(d *datadir.Dir, e engine.Engine, quotaBytes int64) *measurement {
	m := &measurement{quotaBytes: quotaBytes}
	m.usedBytes, m.inUseBytes = e.DiskUsage()
	for i, v := range d.Volumes() {
		free, reserve := int64(v.AvailBytes), datadir.ReserveOf(int64(v.TotalBytes))
		if i == 0 || free-reserve < m.freeBytes-m.reserveBytes {
			m.freeBytes, m.reserveBytes, m.totalBytes = free, reserve, int64(v.TotalBytes)
			m.diskUsedBytes = int64(v.UsedBytes)
		}
	}
	m.level = health.RoomOf(m.freeBytes, m.reserveBytes, s.room())
	isOverQuota := m.overQuota()
	// Nothing that clients write is stored on a node without a replica, and no quorum needs it.
	if (isOverQuota || m.level != health.RoomAmple) && len(s.raftlog.Groups()) == 0 {
		isOverQuota, m.level = false, health.RoomAmple
	}
	s.last.Store(m)
	s.overQuota.Store(isOverQuota)
	return m
}

// room returns the room of the last measurement, unless a write waits for space. That write may
// block the next measurement, which would not show a lack of inodes either.
func (s *space) room() health.Room {
	if s.roomWaits.waiting.Load() > 0 {
		return health.RoomNone
	}
	if m := s.last.Load(); m != nil {
		return m.level
	}
	return health.RoomAmple
}

// overQuota leaves out garbage: the engine decides when it frees that, and needs more space
// meanwhile. An operator could do nothing about it.
func (m *measurement) overQuota() bool { return m.quotaBytes > 0 && m.inUseBytes > m.quotaBytes }

// reason returns why writes are refused, with advice.
func (m *measurement) reason() string {
	if m.overQuota() {
		return "quota reached: writes are refused. Delete keys, then run miruvor compact and " +
			"miruvor alarm disarm, or raise quota-backend-bytes"
	}
	return "writes are refused until the alarm of this node is cleared: run miruvor alarm disarm"
}

// run checks the disk until the node stops.
func (s *space) run(ticker *ticker) {
	for flushed := (time.Time{}); ; {
		if err := s.dir.CheckPresent(); err != nil {
			s.fail(err)
		}
		s.measureLag()
		s.longKeys.measure(s.engine.(engine.FileLister), &s.cfg)
		m := s.update()
		if m.overQuota() && m.level == health.RoomAmple && time.Since(flushed) >= flushPause {
			flushed = time.Now()
			_ = s.engine.Flush() // an engine whose flush fails stops the node
		}
		if !ticker.awaitChore(s.stopping, spacePause) {
			return
		}
	}
}

// update measures the disk space, and raises the alarm while the quota is exceeded. An
// administrator has to clear the alarm.
func (s *space) update() *measurement {
	m := s.measure(s.dir, s.engine, s.cfg.QuotaBytes)
	full := s.overQuota.Load()
	alarm := kv.Alarm{Node: s.self.ID, Kind: kv.AlarmNoSpace}
	raised := slices.Contains(s.alarms(), alarm)
	s.logChange(s.log, m, full || raised)
	if raised {
		s.noteAlarm()
	}
	if len(s.threads.get()) == 0 || s.mayBeReplaced() || !full || raised || s.staysDisarmed() {
		return m
	}
	ctx, cancel := context.WithTimeout(s.stopping, s.cfg.Timers.Duration(alarmTimeout))
	defer cancel()
	if _, err := s.raiseAlarm(ctx, alarm); err != nil {
		s.log.Debug("alarm not raised", "error", err) // it is tried again
		return m
	}
	s.noteAlarm()
	return m
}

func (s *space) noteAlarm() {
	s.alarmSeen = time.Now()
	s.refused.Store(false)
}

// disarmedMax is how long a disarmed alarm stays away at most, while other nodes may take writes.
const disarmedMax = 5 * time.Second

// staysDisarmed reports whether it is too early to raise the quota's alarm again. etcd does so only
// at the next write, and scripts check that it is gone.
func (s *space) staysDisarmed() bool {
	return s.cfg.Cluster.AsEtcd && !s.refused.Load() && time.Since(s.alarmSeen) < disarmedMax
}

// replacedWait is how long after its start a node may take to delete replicas that others have now.
const replacedWait = 5 * time.Second

// mayBeReplaced reports whether the node has just started, and may be about to delete all its
// replicas. Its alarm would stay until somebody clears it.
func (s *space) mayBeReplaced() bool {
	if s.opened.IsZero() {
		s.opened = time.Now()
	}
	return time.Since(s.opened) < replacedWait &&
		(!s.isMapCurrent() || len(s.shardsOf(s.self.ID)) == 0)
}

// logChange logs once that the node has exceeded its quota, and once that there is space
// again and the alarm is cleared.
func (s *space) logChange(log *slog.Logger, m *measurement, lacking bool) {
	if s.logged == lacking {
		return
	}
	s.logged = lacking
	facts := []any{
		"used_bytes", m.usedBytes, "in_use_bytes", m.inUseBytes, "quota_bytes", m.quotaBytes,
		"free_bytes", m.freeBytes, "reserve_bytes", m.reserveBytes,
	}
	if lacking {
		log.Error(m.reason(), facts...)
		return
	}
	log.Info("there is space again, and the alarm is cleared: writes are accepted", facts...)
}

// storage returns the last measurement for kv.Status.
func (s *space) storage() kv.StorageStatus {
	m := s.last.Load()
	if m == nil {
		return kv.StorageStatus{}
	}
	return kv.StorageStatus{
		Bytes: m.usedBytes, InUseBytes: m.inUseBytes, QuotaBytes: m.quotaBytes,
		FreeBytes: m.freeBytes, ReserveBytes: m.reserveBytes, DiskUsedBytes: m.diskUsedBytes,
	}
}
