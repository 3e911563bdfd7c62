package hosting

import (
	"bytes"
	"context"
	"encoding/binary"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// versionCopy copies the versions of some keys: those at the compaction floor, and then all events.
type versionCopy struct {
	from kv.Store
	to   Copy
	keys kv.Range
	temp string

	stream kv.WatchStream
	// floor is the source's compaction floor. through is the revision up to which all is copied.
	floor, through kv.Revision
	// atFloor has the keys that were put at the floor. The watch replaces them by all events of
	// that revision, unless a restore has left no history of it.
	atFloor []kv.Event
	// leased has the current keys with a lease.
	leased          map[string]kv.LeaseID
	bytes, bytesMax int64
}

// A page is small enough not to delay the requests of clients.
const (
	pageKeys  = 1000
	pageBytes = 1 << 20
)

func (c *versionCopy) close() {
	if c.stream != nil {
		c.stream.Close()
	}
}

// begin copies all versions so far, but no history up to the revision retired.
func (c *versionCopy) begin(ctx context.Context, retired kv.Revision) error {
	c.floor = retired
	err := c.findFloor(ctx)
	if err == nil && c.floor != 0 {
		err = c.copyFloor(ctx)
	}
	if err == nil {
		err = c.watch(ctx, max(c.floor, retired+1))
	}
	if err != nil {
		return err
	}
	return c.catchUp(ctx)
}

// findFloor raises the floor until no shard refuses a watch from there. Their floors differ if a
// recovery has kept a compaction in only some.
func (c *versionCopy) findFloor(ctx context.Context) error {
	for {
		if err := c.watch(ctx, max(c.floor, kv.FirstRevision)); err != nil {
			return err
		}
		c.stream.Progress()
		resp, err := c.stream.Next(ctx)
		if err != nil || resp.Compacted <= c.floor {
			return err
		}
		c.floor = resp.Compacted
	}
}

// watch replaces the stream.
func (c *versionCopy) watch(ctx context.Context, from kv.Revision) (err error) {
	c.close()
	if c.stream, err = c.from.Watch(ctx); err == nil {
		_, err = c.stream.Add(kv.WatchRequest{Range: c.keys, From: from})
	}
	return err
}

// catchUp copies all that the source had at the call.
func (c *versionCopy) catchUp(ctx context.Context) error {
	for c.stream.Progress(); ; {
		resp, err := c.stream.Next(ctx)
		if err != nil {
			return err
		}
		if resp.Compacted != 0 {
			return kv.Because(kv.ErrConflict, "a compaction has overtaken the copy; try again")
		}
		if c.atFloor != nil && (len(resp.Events) == 0 || resp.Events[0].KV.ModRevision > c.floor) {
			resp.Events = append(c.atFloor, resp.Events...)
		}
		c.atFloor, c.through = nil, resp.Revision
		if err := c.add(ctx, &resp); err != nil {
			return err
		}
		if resp.ID == 0 {
			return c.to.Flush(ctx)
		}
	}
}

func (c *versionCopy) add(ctx context.Context, resp *kv.WatchResponse) error {
	for i := range resp.Events {
		v := &resp.Events[i].KV
		if len(v.Key) > kv.ShortKeyBytes {
			return kv.Invalid("the key %.100q is too long: a tenant's limit is %d bytes", v.Key,
				kv.ShortKeyBytes)
		}
		if c.bytes += int64(len(v.Key) + len(v.Value)); v.Lease == 0 || resp.Events[i].Deleted {
			delete(c.leased, string(v.Key))
		} else {
			c.leased[string(v.Key)] = v.Lease
		}
	}
	if c.bytes > c.bytesMax {
		return kv.Invalid("the keys and their history exceed the quota of %s; raise it, or compact",
			notation.Size(c.bytesMax))
	}
	return c.to.Add(ctx, resp)
}

// copyFloor copies the keys as of the floor, in the order of their revisions.
func (c *versionCopy) copyFloor(ctx context.Context) error {
	sorted := filesort.New(c.temp)
	defer sorted.Close()
	req := kv.RangeRequest{Range: c.keys, Revision: c.floor, BytesMax: pageBytes, Hold: true}
	err := eachPage(ctx, c.from, req, func(page []kv.KeyValue) (err error) {
		for i := 0; i < len(page) && err == nil; i++ {
			err = sorted.Add(encodeVersion(&page[i]))
		}
		return err
	})
	if err != nil {
		return err
	}
	var same []kv.Event // of one revision
	err = sorted.Each(func(key, value []byte) (err error) {
		v := decodeVersion(key, value)
		if len(same) > 0 && same[0].KV.ModRevision != v.ModRevision {
			err = c.add(ctx, &kv.WatchResponse{Events: same})
			same = nil
		}
		same = append(same, kv.Event{KV: v})
		return err
	})
	if err != nil || len(same) > 0 && same[0].KV.ModRevision == c.floor {
		c.atFloor = same
		return err
	}
	return c.add(ctx, &kv.WatchResponse{Events: same})
}

// eachPage calls visit with the pages of a range, none of which is empty.
func eachPage(
	ctx context.Context, from kv.Store, req kv.RangeRequest, visit func([]kv.KeyValue) error,
) error {
	for req.Limit = pageKeys; ; {
		page, err := from.Range(kv.WithContinuation(ctx), req)
		if err != nil || len(page.KVs) == 0 {
			return err
		}
		if err := visit(page.KVs); err != nil || !page.More {
			return err
		}
		req.Start = kv.PointRange(page.KVs[len(page.KVs)-1].Key).End
	}
}

// encodeVersion returns a pair that sorts by revision.
func encodeVersion(v *kv.KeyValue) (key, value []byte) {
	for _, n := range [...]int64{int64(v.CreateRevision), v.Version, int64(v.Lease)} {
		value = binary.BigEndian.AppendUint64(value, uint64(n))
	}
	key = binary.BigEndian.AppendUint64(nil, uint64(v.ModRevision))
	return append(key, v.Key...), append(value, v.Value...)
}

func decodeVersion(key, value []byte) kv.KeyValue {
	number := binary.BigEndian.Uint64
	return kv.KeyValue{
		ModRevision: kv.Revision(number(key)), Key: bytes.Clone(key[8:]),
		CreateRevision: kv.Revision(number(value)), Version: int64(number(value[8:])),
		Lease: kv.LeaseID(number(value[16:])), Value: bytes.Clone(value[24:]),
	}
}
