package inspect

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// UsageRequest asks for the Limit largest folders and keys, down to Depth levels below Prefix. A
// folder's name ends with Separator.
type UsageRequest struct {
	Prefix, Separator []byte
	Depth, Limit      int
}

// Usage adds up the sizes of keys. It counts each as it finds it, not at one revision, so no
// compaction can make it fail.
func (in *Inspector) Usage(
	ctx context.Context, req UsageRequest, p *Progress,
) (*kvjson.DiskUsage, error) {
	if len(req.Separator) == 0 {
		return nil, kv.Invalid("separator is empty")
	}
	t := usageTree{req: req, open: []folder{{name: req.Prefix}}}
	t.report.Folders = []kvjson.Usage{}
	err := in.run(ctx, "DiskUsage", kv.PrefixRange(req.Prefix), func(j *job) error {
		t.report.Scope = j.scope
		if err := j.addTenants(ctx, &t.report, req.Limit); err != nil {
			return err
		}
		j.countKeys(ctx, p)
		return j.scan(ctx, &wire.ListVersions{}, func(versions []wire.Version) error {
			for _, v := range versions {
				t.add(v, j.floor)
			}
			p.Done.Store(t.keys)
			return nil
		})
	})
	return t.finish(), err
}

// countTimeout bounds the count for a progress bar. It is slow only just after a node's start.
const countTimeout = 200 * time.Millisecond

// countKeys sets the total of p, if the shards know it.
func (j *job) countKeys(ctx context.Context, p *Progress) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	var total int64
	for _, keys := range j.readable.Parts {
		resp, err := j.Cluster.Range(ctx, kv.RangeRequest{Range: keys, CountOnly: true})
		if err != nil {
			return
		}
		total += resp.Count
	}
	p.Total.Store(total)
}

// usageTree adds up versions in key order. A folder's keys are adjacent, so its size is final when
// the first other key comes, and only the largest folders need to be kept.
type usageTree struct {
	req    UsageRequest
	cursor keyCursor
	// open has the folders of the last key, from the request's prefix down.
	open   []folder
	keys   int64
	report kvjson.DiskUsage
	// threshold is the size that a folder must exceed to get into the report.
	threshold int64
}

type folder struct {
	name []byte
	kvjson.Usage
}

func sizeOf(u *kvjson.Usage) int64 { return u.Bytes + u.HistoryBytes }

func (t *usageTree) innermost() *folder { return &t.open[len(t.open)-1] }

func (t *usageTree) add(v wire.Version, floor kv.Revision) {
	isNewest, isCompacted := t.cursor.advance(v, floor)
	if isCompacted {
		return
	}
	if isNewest {
		t.moveTo(v.Key)
	}
	f, size := t.innermost(), int64(len(v.Key))+int64(v.ValueBytes)
	if isNewest && !v.Deleted {
		t.keys, f.Keys, f.Bytes = t.keys+1, f.Keys+1, f.Bytes+size
	} else {
		f.HistoryVersions, f.HistoryBytes = f.HistoryVersions+1, f.HistoryBytes+size
	}
}

// moveTo closes the folders that a key is not in, and opens its own.
func (t *usageTree) moveTo(key []byte) {
	for t.innermost().IsKey || !bytes.HasPrefix(key, t.innermost().name) {
		t.close()
	}
	for len(t.open) <= t.req.Depth && !t.innermost().IsKey {
		// A name is not empty: the first folder of /registry/pods is /registry/.
		from := min(len(t.innermost().name)+1, len(key))
		f := folder{name: key}
		if i := bytes.Index(key[from:], t.req.Separator); i >= 0 {
			f.name = key[:from+i+len(t.req.Separator)]
		} else {
			f.IsKey = true
		}
		t.open = append(t.open, f)
	}
}

// close adds the innermost folder to its parent, and to the report.
func (t *usageTree) close() {
	f := t.innermost()
	t.open = t.open[:len(t.open)-1]
	parent := t.innermost()
	parent.Keys += f.Keys
	parent.Bytes += f.Bytes
	parent.HistoryVersions += f.HistoryVersions
	parent.HistoryBytes += f.HistoryBytes
	if sizeOf(&f.Usage) <= t.threshold {
		t.report.Omitted++
		return
	}
	f.Prefix, f.PrefixBase64 = kvjson.Split(f.name)
	if t.report.Folders = append(t.report.Folders, f.Usage); len(t.report.Folders) > 2*t.req.Limit {
		t.keepLargest()
	}
}

func (t *usageTree) keepLargest() {
	r := &t.report
	slices.SortFunc(r.Folders, func(a, b kvjson.Usage) int {
		return cmp.Or(cmp.Compare(sizeOf(&b), sizeOf(&a)), bytes.Compare(a.Name(), b.Name()))
	})
	if extra := len(r.Folders) - t.req.Limit; extra > 0 {
		t.threshold = sizeOf(&r.Folders[t.req.Limit])
		r.Folders, r.Omitted = r.Folders[:t.req.Limit], r.Omitted+int64(extra)
	}
}

func (t *usageTree) finish() *kvjson.DiskUsage {
	for len(t.open) > 1 {
		t.close()
	}
	t.keepLargest()
	t.report.Total = t.open[0].Usage
	t.report.Total.Prefix, t.report.Total.PrefixBase64 = kvjson.Split(t.req.Prefix)
	return &t.report
}

// addTenants lists the largest of the tenants that the job leaves out, if their size is known.
func (j *job) addTenants(ctx context.Context, to *kvjson.DiskUsage, limit int) error {
	shards, err := j.Users.OmittedTenants(ctx, true)
	for i := range shards {
		if s := &shards[i]; s.State.Shard.ID == s.ID && !s.Lost {
			to.Tenants = append(to.Tenants,
				kvjson.TenantUsage{Name: s.Name, Keys: s.State.Keys, Bytes: s.State.Bytes})
		}
	}
	slices.SortStableFunc(to.Tenants, func(a, b kvjson.TenantUsage) int {
		return cmp.Compare(b.Bytes, a.Bytes)
	})
	to.Tenants = to.Tenants[:min(len(to.Tenants), limit)]
	return err
}
