// Package inspect works on the stored versions of keys: it adds up their sizes, lists their
// history, and undoes revisions. The HTTP API calls it, from any goroutine. The command line undoes
// what is compacted, as a SavedSpan.
//
//	shard leaders ──pages of versions──> job.scan ──> Usage, History, Undo ──> kv.Store
//
// Invariants:
//
//  1. A job lists only keys that its caller may read. Values are read and written through the
//     store, with the caller's permissions.
//  2. A job asks for one page at a time, which takes its shard one time slice.
//  3. In a node, memory depends on the length of the report, not on the number of keys.
//  4. A job needs nothing that an earlier one has stored. After any failure it can run again.
package inspect

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/timeline"
	"github.com/miruvor/miruvor/internal/versions"
)

// Cluster is a node's access to its cluster. It checks no permissions.
type Cluster interface {
	timeline.Cluster
	// ListVersions returns a page from the shard that has the first of the keys.
	ListVersions(context.Context, wire.ListVersions) (*wire.VersionPage, error)
}

// Inspector runs jobs. Its methods block until they are done or their context ends.
type Inspector struct {
	Cluster Cluster
	// Store enforces the permissions in Users, which is nil if there are none.
	Store  kv.Store
	Users  *auth.Keeper
	Limits kv.Limits
}

// Progress counts the keys or versions of a running job. Total is 0 if it is unknown.
type Progress struct{ Done, Total atomic.Int64 }

// job is one call of an Inspector.
type job struct {
	*Inspector
	scope kvjson.Scope
	// readable is what the caller asked for and may read.
	readable auth.Readable
	// floor is the highest compaction floor of all pages, or the one for the caller.
	floor kv.Revision
}

// run calls work with a job for a range. It checks the permissions afterwards too, so that nobody
// learns what was written after they were revoked.
func (in *Inspector) run(
	ctx context.Context, call string, keys kv.Range, work func(*job) error,
) error {
	if err := in.Limits.CheckWatch(&kv.WatchRequest{Range: keys}); err != nil {
		return err
	}
	within := func(r auth.Readable) error {
		in, err := in.in(ctx, auth.BoundShard(ctx))
		if err != nil {
			return err
		}
		j := &job{Inspector: in, readable: r}
		j.scope.Restricted, j.scope.Tenant = r.Restricted, auth.BoundName(ctx)
		if j.scope.Revision, err = timeline.Current(ctx, in.Cluster); err != nil {
			return err
		}
		tenants, err := in.Users.OmittedTenants(ctx, false)
		if j.scope.OmittedTenants = len(tenants); err != nil {
			return err
		}
		return work(j)
	}
	if in.Users == nil {
		return within(auth.Readable{Parts: kv.RangeSet{keys}})
	}
	return in.Users.WithReadable(ctx, call, keys, within)
}

// in returns the inspector of a tenant.
func (in *Inspector) in(ctx context.Context, tenant kv.ShardID) (*Inspector, error) {
	if tenant == kv.DefaultTenant {
		return in, nil
	}
	t, err := in.Users.Shards().Tenant(ctx, tenant)
	if err != nil {
		return nil, err
	}
	own := *in
	own.Cluster = t.(Cluster)
	return &own, nil
}

// scan passes the pages of the job's keys to visit, shard by shard, until that returns an error.
// visit may raise req.Oldest.
func (j *job) scan(
	ctx context.Context, req *wire.ListVersions, visit func([]wire.Version) error,
) error {
	var stack []wire.ListVersions
	retired := retiredFilter{Retired: j.readable.Retired}
	j.floor = max(j.floor, retired.FloorOfAll())
	for _, keys := range slices.Backward(j.readable.Parts) {
		stack = append(stack, wire.ListVersions{Keys: keys, Before: req.Before})
	}
	for len(stack) > 0 {
		next := stack[len(stack)-1]
		next.At, next.ByRevision, next.Oldest = j.scope.Revision, req.ByRevision, req.Oldest
		page, err := retry(ctx, j.Cluster.ListVersions, next)
		if err != nil {
			return err
		}
		j.floor, stack = max(j.floor, page.Compacted), pushRest(stack[:len(stack)-1], next, page)
		if err := visit(slices.DeleteFunc(page.Versions, retired.drops)); err != nil {
			return err
		}
	}
	return nil
}

// retiredFilter keeps the versions of removed tenants from a scan.
type retiredFilter struct {
	placement.Retired
	cursor keyCursor
}

// drops takes the next version. Where the prefixes are forgotten, it leaves only the keys that
// existed at the floor: the removed tenants' were deleted by then.
func (f *retiredFilter) drops(v wire.Version) bool {
	if len(f.Retired) == 0 {
		return false
	}
	floor := f.FloorOfAll()
	_, isCompacted := f.cursor.advance(v, floor)
	return isCompacted || v.Deleted && v.Revision == floor ||
		f.Hides(kv.PointRange(v.Key), v.Revision)
}

// pushRest pushes the requests for what a page lacks: the keys of other shards, and on top the next
// page. Positions are valid in any shard, so shards may split and merge meanwhile.
func pushRest(
	stack []wire.ListVersions, req wire.ListVersions, page *wire.VersionPage,
) []wire.ListVersions {
	if !bytes.Equal(page.End, req.Keys.End) {
		others := wire.ListVersions{Keys: kv.Range{Start: page.End, End: req.Keys.End}}
		if req.ByRevision {
			others.Before = req.Before
		}
		stack = append(stack, others)
	}
	if page.Next.Revision == 0 {
		return stack
	}
	if req.Keys.End, req.Before = page.End, page.Next; !req.ByRevision {
		req.Keys.Start = page.Versions[len(page.Versions)-1].Key
	}
	return append(stack, req)
}

// patient outlasts an election and a burst of load.
var patient = versions.Retry{For: 15 * time.Second}

// retry repeats an idempotent call after temporary errors.
func retry[Q, R any](
	ctx context.Context, call func(context.Context, Q) (R, error), req Q,
) (R, error) {
	return versions.Retried(patient, call)(ctx, req)
}

// keyCursor follows versions in key order.
type keyCursor struct{ last wire.Version }

// advance reports whether v is its key's newest version, and whether a compaction has dropped it.
func (c *keyCursor) advance(v wire.Version, floor kv.Revision) (isNewest, isCompacted bool) {
	isNewest = !bytes.Equal(v.Key, c.last.Key)
	isCompacted = !isNewest && c.last.Revision <= floor || v.Deleted && v.Revision < floor
	c.last = v
	return isNewest, isCompacted
}

// RevisionAt returns the revision that the tenant of some keys had at a time. It may be compacted.
// It needs a user. It returns kv.ErrInvalid for the future, and before the first known time.
func (in *Inspector) RevisionAt(
	ctx context.Context, keys kv.Range, t, now time.Time,
) (timeline.Moment, error) {
	if in.Users != nil {
		tenant, err := in.Users.TenantOfKeys(ctx, keys)
		if err == nil {
			in, err = in.in(ctx, tenant.Shard)
		}
		if err != nil {
			return timeline.Moment{}, err
		}
	}
	return timeline.RevisionAt(ctx, in.Cluster, t, now)
}
