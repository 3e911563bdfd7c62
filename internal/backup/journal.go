package backup

import (
	"cmp"
	"context"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// Host is the node that records a journal.
type Host interface {
	Tenants
	kv.RecordStore
	Status(ctx context.Context) (kv.Status, error)
	ShardMap() *placement.Map
}

// JournalOptions configure a Journal.
type JournalOptions struct {
	// Cluster and Revision are those of the backup that it follows.
	Cluster  kv.ClusterID
	Revision kv.Revision
	// Since is a time before that backup began, by the clocks of all nodes.
	Since time.Time
	// Omitted names the tenants that the backup is known to lack.
	Omitted []string
	// Interval is the time between two reads of a tenant's changes.
	Interval time.Duration
	// Temp is the directory for a temporary file.
	Temp string
}

const (
	// catalogInterval is the time between two checks of the users and tenants.
	catalogInterval = 250 * time.Millisecond
	// hurriedInterval replaces the Interval after they have changed: a shard may be about to go.
	hurriedInterval = time.Second
	// finishTimeout is how long Finish waits for tenants.
	finishTimeout = time.Minute
	// journalReaders is the number of tenants that are read at once.
	journalReaders = 32
)

// Journal records what happens to the tenants and users after a backup. Unlike a history, that
// can't be read afterwards: tenants compact when they like, and their shards are replaced and
// deleted. So it collects their changes as they come, in a temporary file (decision 55).
//
// One goroutine calls its methods: Finish, then Write, and in any case Close.
type Journal struct {
	host  Host
	opts  JournalOptions
	spool spool
	// finishing is closed by Finish. cancel ends all goroutines of running.
	finishing chan struct{}
	cancel    context.CancelFunc
	running   sync.WaitGroup
	readers   chan struct{}

	// What follows belongs to run, until Finish.
	tenants map[kv.ShardID]*tenantTrack
	changes track
	// catalog was current at the time seen, in these versions.
	catalog                  catalog
	seen                     time.Time
	usersVersion, mapVersion uint64
	// reached is seen as of the last read of the tenants, and end is when Finish was called.
	reached, end time.Time
}

// StartJournal records until Finish or Close is called, or ctx ends. It begins with the changes
// since the backup that the tenants still have.
func StartJournal(ctx context.Context, host Host, opts JournalOptions) (_ *Journal, err error) {
	j := &Journal{
		host: host, opts: opts, finishing: make(chan struct{}),
		readers: make(chan struct{}, journalReaders), tenants: map[kv.ShardID]*tenantTrack{},
	}
	if j.spool.file, err = filesort.Temporary(opts.Temp); err != nil {
		return nil, err
	}
	j.changes.spool = &j.spool
	ctx, j.cancel = context.WithCancel(ctx)
	if _, err := j.readCatalog(ctx); err != nil {
		j.Close()
		return nil, err
	}
	j.running.Go(func() { j.run(ctx) })
	return j, nil
}

// Close ends the recording, and removes the temporary file.
func (j *Journal) Close() {
	j.cancel()
	j.running.Wait()
	filesort.Discard(j.spool.file)
}

func (j *Journal) run(ctx context.Context) {
	var last time.Time
	for pause := j.opts.Interval; j.end.IsZero(); {
		select {
		case <-time.After(catalogInterval):
		case <-j.finishing:
			j.end = j.now().Truncate(time.Millisecond)
		case <-ctx.Done():
			return
		}
		if changed, _ := j.readCatalog(ctx); changed { // the file tells how long it was unknown
			pause = min(pause, hurriedInterval)
		}
		if time.Since(last) >= pause || !j.end.IsZero() {
			last, pause = time.Now(), j.opts.Interval
			if j.readTenants(ctx); ctx.Err() == nil {
				j.reached = j.seen
			}
		}
	}
}

// now is never before the last read of the catalog, so the journal's times ascend.
func (j *Journal) now() time.Time {
	if now := sched.Now(j.host).UTC(); now.After(j.seen) {
		return now
	}
	return j.seen
}

// readCatalog records the users and tenants, if they may have changed.
func (j *Journal) readCatalog(ctx context.Context) (changed bool, _ error) {
	began, mapVersion := j.now(), j.host.ShardMap().Version()
	record, err := j.host.Record(ctx, kv.RecordAuth, j.usersVersion)
	if err != nil {
		return false, err
	}
	if !j.seen.IsZero() && record.Version == j.usersVersion && mapVersion == j.mapVersion {
		j.seen = began
		return false, nil
	}
	tables, err := auth.ReadTables(ctx, j.host)
	if err != nil {
		return false, err
	}
	shards, err := j.host.TenantShards(ctx, false)
	if err != nil {
		return false, err
	}
	now := newCatalog(tables, shards)
	change := catalogChange{j.seen, j.now(), now.since(j.catalog)}
	j.measureRoom(ctx)
	err = j.changes.append(func(out *writer) error { return out.json(kindCatalog, change) })
	if err != nil {
		return false, err
	}
	for _, t := range tables.Tenants {
		if j.tenants[t.Shard] == nil {
			j.tenants[t.Shard] = &tenantTrack{
				track: track{spool: &j.spool}, tenant: t, turn: make(chan struct{}, 1),
				isNew: !j.seen.IsZero() || slices.Contains(j.opts.Omitted, t.Name),
			}
		}
	}
	j.catalog, j.seen, j.usersVersion, j.mapVersion = now, began, record.Version, mapVersion
	return true, nil
}

// measureRoom lets the spool take half of the disk space that the node could use without it.
func (j *Journal) measureRoom(ctx context.Context) {
	switch st, err := j.host.Status(ctx); {
	case err != nil: // the last bound stays
	case st.Storage.FreeBytes == 0: // unknown
		j.spool.sizeMax.Store(math.MaxInt64)
	default:
		room := j.spool.size.Load() + st.Storage.FreeBytes - st.Storage.ReserveBytes
		j.spool.sizeMax.Store(room / 2)
	}
}

// readTenants begins to read the tenants that have applied entries, and at the end all. It waits
// for none. An idle tenant costs no request of its own.
func (j *Journal) readTenants(ctx context.Context) {
	if len(j.catalog.Tenants) == 0 {
		return
	}
	j.measureRoom(ctx)
	began, isLast := j.now(), !j.end.IsZero()
	shards, _ := j.host.TenantShards(ctx, true) // their spans then end earlier
	for i := range shards {
		t, state := j.tenants[shards[i].ID], &shards[i].State
		if t == nil || state.Shard.Leader == 0 || len(t.turn) > 0 && !isLast {
			continue
		}
		j.running.Go(func() {
			defer acquire(t.turn)()
			if !isLast && state.Shard.Applied == t.applied && t.last.Revision != 0 {
				t.last.Time = began
				return
			}
			defer acquire(j.readers)()
			if t.err = t.read(ctx, j.host, j.opts.Since, state.Compacted); t.err == nil {
				t.applied = state.Shard.Applied
			}
		})
	}
}

func acquire(semaphore chan struct{}) (release func()) {
	semaphore <- struct{}{}
	return func() { <-semaphore }
}

// Finish records all up to now, and stops. It calls lacks for the tenants that could not be read
// so far, and reports whether there was any tenant. If the context has ended, the journal ends
// with its last read.
func (j *Journal) Finish(lacks func(tenant string, cause error)) (hadTenants bool) {
	close(j.finishing)
	defer time.AfterFunc(finishTimeout, j.cancel).Stop()
	j.running.Wait()
	for _, e := range byName(j.catalog.Tenants) {
		if t := j.tenants[e.Shard]; t.last.Time.Before(j.end) {
			lacks(e.Name, cmp.Or(t.err, kv.ErrNoLeader))
		}
	}
	return len(j.tenants) > 0 && !j.reached.IsZero()
}

// Bytes is about the size of the file.
func (j *Journal) Bytes() int64 { return j.spool.size.Load() }

// Write writes the file to w. After an error, it may be called again.
func (j *Journal) Write(w io.Writer) error {
	h := Header{Cluster: j.opts.Cluster, Revision: j.opts.Revision, Time: j.reached}
	out, err := startWriter(w, h, versionJournal)
	if err != nil {
		return err
	}
	// Each track ends with an empty record, which tells until when nothing more has happened.
	buf := make([]byte, blockBytesGoal)
	write := func(t *track, k kind, last any) error {
		if err := t.copyTo(out, buf); err != nil {
			return err
		}
		return out.json(k, last)
	}
	err = write(&j.changes, kindCatalog, catalogChange{j.seen, j.seen, j.catalog.since(j.catalog)})
	for _, shard := range slices.Sorted(maps.Keys(j.tenants)) {
		if t := j.tenants[shard]; err == nil && t.last.Revision != 0 {
			err = write(&t.track, kindSpan, t.last)
		}
	}
	if err != nil {
		return err
	}
	return out.finish(&Summary{})
}
