package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
	"github.com/miruvor/miruvor/internal/versions"
)

// Progress is the progress of a backup.
type Progress struct {
	// Keys of Total were written; Total is -1 if it is not known.
	Keys, Total int64
	// Bytes is the size of the file so far.
	Bytes int64
}

// Options configure Write. The zero Options are usable.
type Options struct {
	// Progress, if set, is called after each page. The keys are then counted first,
	// which reads them all.
	Progress func(Progress)
	// Users returns the users and roles of the store. It is nil if the store has none.
	Users func(context.Context) (*auth.Tables, error)
	// Owner is set, in place of Users, if the store is a tenant.
	Owner *auth.TenantSettings
	// Tenants must be set if Users lists any. They are read after the store, each as of its
	// current revision.
	Tenants Tenants
	// Omit, if set, gets the tenants that are omitted for a fault of their own. Otherwise these
	// make the backup fail, unless they are lost.
	Omit func(tenant string, cause error)
	// Anonymous leaves out the history's ID, which release 0.4.0 can't read.
	Anonymous bool
	// Hold lets the reads outlast a compaction: see kv.RangeRequest.
	Hold bool
	// Retry repeats the requests that fail for the moment.
	Retry versions.Retry
	// PageBytes is the approximate size of a page, 0 for 4 MiB.
	PageBytes int
	// Time is the time in the backup, the zero Time for now.
	Time time.Time
	// Revision is the revision of the keys, 0 for the current one. It must not be
	// compacted.
	Revision kv.Revision
	// Times tells when the revisions of a history were written. It may be empty.
	Times timeline.Line
}

// reading returns the options for reading a store's keys as of a revision, 0 for the current one.
func (o *Options) reading(at kv.Revision) versions.Options {
	return versions.Options{
		Request: kv.RangeRequest{Revision: at, BytesMax: o.PageBytes, Hold: o.Hold}, Retry: o.Retry,
	}
}

// Write writes a backup of store to w: all keys at one revision, by default the current
// one at the start, while clients continue to write. Memory is bounded by a page and
// the IDs of the leases.
//
// Leases have no revision. The file has the leases that exist after the last key was
// read. It also has leases that ended meanwhile, if one of its keys is attached to
// them. These get the shortest time to live: after a restore they expire at once, and
// their keys are deleted.
//
// Users and roles have no revision either. They are read once the revision is known, so
// they are never older than the keys that they protect.
//
// Temporary errors, as during an election, are retried as opts.Retry says. Write returns
// kv.ErrCompacted if the revision was compacted before all keys were read, and errors
// of the store and of w. After an error, the data in w is not a valid backup.
func Write(ctx context.Context, store kv.Store, w io.Writer, opts Options) (Summary, error) {
	if opts.Time.IsZero() {
		opts.Time = time.Now()
	}
	var status kv.Status
	err := opts.Retry.Once(ctx, func(ctx context.Context) (err error) {
		status, err = store.Status(ctx)
		return err
	})
	if err != nil {
		return Summary{}, fmt.Errorf("backup: %w", err)
	}
	from, err := versions.Open(ctx, store, opts.reading(opts.Revision))
	if err != nil && opts.Revision != 0 {
		return Summary{}, fmt.Errorf("backup: as of revision %d: %w", opts.Revision, err)
	} else if err != nil {
		return Summary{}, fmt.Errorf("backup: %w", err)
	}
	job := &job{opts: opts, total: -1}
	job.summary.Cluster, job.summary.Revision = status.Cluster, from.Head().Revision
	if !opts.Anonymous {
		job.summary.History = status.History.ID
	}
	job.summary.Time = opts.Time.UTC().Truncate(time.Millisecond)
	if opts.Progress != nil {
		job.count(ctx, store)
	}
	if err := job.run(ctx, from, w); err != nil {
		return Summary{}, err
	}
	return job.summary, nil
}

// job is a backup that is being taken.
type job struct {
	opts    Options
	out     *writer
	summary Summary
	// total is the number of keys, -1 if it is not known.
	total int64
	// shards is the last list of the tenants' shards.
	shards []kv.TenantShard
}

func (j *job) run(ctx context.Context, from versions.Source, w io.Writer) error {
	users, err := j.users(ctx)
	if err != nil {
		return err
	}
	if j.summary.Owner = j.opts.Owner; j.opts.Owner != nil {
		j.out, err = newTenantWriter(w, j.summary.Header, j.opts.Owner)
	} else {
		j.out, err = newWriter(w, j.summary.Header, users)
	}
	if err != nil {
		return err
	}
	if err := j.keysAndLeases(ctx, from); err != nil {
		return err
	}
	if users != nil {
		if err := j.tenants(ctx, users.Tenants); err != nil {
			return err
		}
	}
	return j.out.finish(&j.summary)
}

// users returns the users and roles, nil if there are none.
func (j *job) users(ctx context.Context) (t *auth.Tables, err error) {
	if j.opts.Users == nil {
		return nil, nil //nolint:nilnil // there are no users, and that is no error
	}
	if t, err = j.readUsers(ctx); t == nil || t.IsEmpty() && len(t.Retired) == 0 {
		return nil, err
	}
	j.summary.noteUsers(t)
	return t, nil
}

func (j *job) readUsers(ctx context.Context) (t *auth.Tables, err error) {
	err = j.opts.Retry.Do(ctx, func(ctx context.Context) (err error) {
		t, err = j.opts.Users(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("backup: users and roles: %w", err)
	}
	return t, nil
}

// count counts the keys, to show the progress.
func (j *job) count(ctx context.Context, store kv.Store) {
	_ = j.opts.Retry.Once(ctx, func(ctx context.Context) error { // else the total stays unknown
		req := kv.RangeRequest{Revision: j.summary.Revision, CountOnly: true}
		resp, err := store.Range(ctx, req)
		if err == nil {
			j.total = resp.Count
		}
		return err
	})
}

// keysAndLeases writes all keys of a source, and then its leases.
func (j *job) keysAndLeases(ctx context.Context, from versions.Source) error {
	// One page is written while the next is read.
	var writing sync.WaitGroup
	var failure error
	err := from.Keys(ctx, kv.Range{}, func(page []kv.KeyValue) error {
		if writing.Wait(); failure != nil {
			return failure
		}
		if j.opts.Progress != nil {
			keys, written := j.out.in.keys+int64(len(page)), j.out.written+int64(len(j.out.body))
			j.opts.Progress(Progress{Keys: keys, Total: j.total, Bytes: written})
		}
		writing.Go(func() { failure = j.writePage(page) })
		return nil
	})
	writing.Wait()
	if err = cmp.Or(failure, err); errors.Is(err, kv.ErrCompacted) {
		return fmt.Errorf("backup: the cluster was compacted beyond %v while keys were read "+
			"at it; keep more of the past, or begin again: %w", from.Head().Revision, err)
	}
	if err != nil {
		return err
	}
	return from.Leases(ctx, j.out.lease)
}

func (j *job) writePage(page []kv.KeyValue) error {
	for i := range page {
		if err := j.out.key(&page[i]); err != nil {
			return err
		}
	}
	return nil
}
