package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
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

const defaultPageBytes = 4 << 20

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
// Temporary errors, as during an election, are retried for some seconds. Write returns
// kv.ErrCompacted if the revision was compacted before all keys were read, and errors
// of the store and of w. After an error, the data in w is not a valid backup.
func Write(ctx context.Context, store kv.Store, w io.Writer, opts Options) (Summary, error) {
	opts.PageBytes = cmp.Or(opts.PageBytes, defaultPageBytes)
	if opts.Time.IsZero() {
		opts.Time = time.Now()
	}
	status, err := store.Status(ctx)
	if err != nil {
		return Summary{}, fmt.Errorf("backup: %w", err)
	}
	job := &job{store: store, opts: opts, leased: map[kv.LeaseID]bool{}}
	job.summary.Cluster, job.summary.Revision = status.Cluster, opts.Revision
	if !opts.Anonymous {
		job.summary.History = status.History.ID
	}
	job.summary.Time = opts.Time.UTC().Truncate(time.Millisecond)
	if err := job.run(ctx, w); err != nil {
		return Summary{}, err
	}
	return job.summary, nil
}

// job is a backup that is being taken.
type job struct {
	store   kv.Store
	opts    Options
	out     *writer
	summary Summary
	// leased has the leases with keys.
	leased map[kv.LeaseID]bool
	// total is the number of keys, -1 if it is not known.
	total int64
	// shards is the last list of the tenants' shards.
	shards []kv.TenantShard
}

func (j *job) run(ctx context.Context, w io.Writer) error {
	page, err := j.page(ctx, nil)
	if err != nil {
		return err
	}
	if j.opts.Revision == 0 {
		j.summary.Revision = page.Revision
	}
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
	j.count(ctx)
	if err := j.keys(ctx, page, j.out.key); err != nil {
		return err
	}
	if err := j.leases(ctx); err != nil {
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
	err = Persist(ctx, func() (err error) {
		t, err = j.opts.Users(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("backup: users and roles: %w", err)
	}
	return t, nil
}

// count counts the keys, to show the progress.
func (j *job) count(ctx context.Context) {
	j.total = -1
	if j.opts.Progress == nil {
		return
	}
	resp, err := j.store.Range(ctx, kv.RangeRequest{
		Revision: j.summary.Revision, CountOnly: true,
	})
	if err == nil {
		j.total = resp.Count
	}
}

// page reads the next keys from start on. The first page sets the revision.
func (j *job) page(ctx context.Context, start []byte) (kv.RangeResponse, error) {
	var resp kv.RangeResponse
	request := func() (err error) {
		resp, err = j.store.Range(ctx, kv.RangeRequest{
			Range: kv.Range{Start: start}, Revision: j.summary.Revision, BytesMax: j.opts.PageBytes,
			Hold: j.opts.Hold,
		})
		return err
	}
	var err error
	if j.out == nil {
		err = request() // a failed first page needs no retry
	} else {
		err = Persist(ctx, request)
	}
	switch {
	case j.out == nil && j.opts.Revision != 0 && err != nil:
		return resp, fmt.Errorf("backup: as of revision %d: %w", j.opts.Revision, err)
	case errors.Is(err, kv.ErrCompacted):
		return resp, fmt.Errorf("backup: the cluster was compacted beyond %v while keys were read "+
			"at it; keep more of the past, or begin again: %w", j.summary.Revision, err)
	case err != nil:
		return resp, fmt.Errorf("backup: keys from %q on: %w", start, err)
	}
	return resp, nil
}

// keys writes the page and all following ones.
func (j *job) keys(
	ctx context.Context, page kv.RangeResponse, write func(*kv.KeyValue) error,
) error {
	for {
		for i := range page.KVs {
			k := &page.KVs[i]
			if k.Lease != 0 {
				j.leased[k.Lease] = true
			}
			if err := write(k); err != nil {
				return err
			}
		}
		j.reportProgress()
		switch {
		case !page.More:
			return nil
		case len(page.KVs) == 0:
			return fmt.Errorf("backup: %w: a page without keys says that there are more",
				kv.ErrCorrupt)
		}
		last := page.KVs[len(page.KVs)-1].Key
		var err error
		if page, err = j.page(ctx, append(slices.Clone(last), 0)); err != nil {
			return err
		}
	}
}

func (j *job) reportProgress() {
	if j.opts.Progress != nil {
		j.opts.Progress(Progress{
			Keys: j.out.in.keys, Total: j.total, Bytes: j.out.written + int64(len(j.out.body)),
		})
	}
}

// leases writes all leases, by id.
func (j *job) leases(ctx context.Context) error {
	return EachLease(ctx, j.store, j.leased, j.out.lease)
}
