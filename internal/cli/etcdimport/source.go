package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// source reads the keys of one part from the origin, with retries.
type source struct {
	from origin
	keys kv.Range
	*part
	*retrier
}

// errSourceCompacted means that the source has compacted a needed revision.
var errSourceCompacted = errors.New("the source compacted the revisions that were being read")

// sourceHead is the source's cluster ID and revision.
type sourceHead struct {
	cluster  kv.ClusterID
	revision kv.Revision
}

// head returns the source's current revision, with one attempt. All writes answered
// before are at or below it.
func (s *source) head(ctx context.Context) (at sourceHead, err error) {
	err = s.Once(ctx, func(ctx context.Context) (err error) {
		at, err = s.from.head(ctx, s.keys)
		return err
	})
	return at, err
}

func (s *source) read(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	var resp kv.RangeResponse
	err := s.retry(ctx, "read the source", func(ctx context.Context) (err error) {
		resp, err = s.from.read(ctx, req)
		return err
	})
	return resp, err
}

// count returns the number of keys at a revision.
func (s *source) count(ctx context.Context, at kv.Revision) (int64, error) {
	resp, err := s.read(ctx, kv.RangeRequest{Range: s.keys, Revision: at, CountOnly: true})
	return resp.Count, err
}

// scan reads the keys above after at a revision, in order.
func (s *source) scan(
	ctx context.Context, at kv.Revision, after []byte,
) iter.Seq2[kv.KeyValue, error] {
	req := kv.RangeRequest{Range: s.keys, Revision: at, Limit: pageKeysFirst}
	return s.scanAfter(ctx, after, versions.Cursor{Read: s.read, Request: req})
}

// scanAfter yields the keys of a cursor that are above after, except those that the part skips. It
// reads the next page while the caller handles the current one.
func (p *part) scanAfter(
	ctx context.Context, after []byte, pages versions.Cursor,
) iter.Seq2[kv.KeyValue, error] {
	if after != nil {
		pages.Request.Start = kv.PointRange(after).End
	}
	return func(yield func(kv.KeyValue, error) bool) {
		var reading sync.WaitGroup
		defer reading.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		coming := make(chan []kv.KeyValue)
		var err error // it is set before coming is closed
		reading.Go(func() {
			defer close(coming)
			err = pages.Each(ctx, func(page []kv.KeyValue) error {
				pages.Request.Limit = nextLimit(page)
				select {
				case coming <- page:
					return nil
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			})
		})
		for page := range coming {
			for _, k := range page {
				if !p.skips(k.Key) && !yield(k, nil) {
					return
				}
			}
		}
		if err != nil {
			yield(kv.KeyValue{}, err)
		}
	}
}

// The limits of a page in keys, and its intended size in bytes. etcd limits only the keys.
const (
	pageKeysMin   = 16
	pageKeysFirst = 256
	pageKeysMax   = 8192
	pageBytesGoal = 2 << 20
)

// nextLimit estimates how many keys make a page of pageBytesGoal, from the last page.
func nextLimit(page []kv.KeyValue) int {
	bytes := 1 + (&kv.RangeResponse{KVs: page}).Size()
	return int(min(max(pageBytesGoal*int64(len(page))/int64(bytes), pageKeysMin), pageKeysMax))
}

// leases returns all leases, and the revision of the response, with one attempt.
func (s *source) leases(ctx context.Context) ([]kv.LeaseID, kv.Revision, error) {
	var list kv.LeaseList
	err := s.Once(ctx, func(ctx context.Context) (err error) {
		list, err = s.from.leases(ctx)
		return err
	})
	return list.IDs, list.Revision, err
}

func (s *source) lease(ctx context.Context, id kv.LeaseID, withKeys bool) (l kv.Lease, err error) {
	what := fmt.Sprintf("lease %d of the source", id)
	err = s.retry(ctx, what, func(ctx context.Context) (err error) {
		l, err = s.from.lease(ctx, id, withKeys)
		return err
	})
	return l, err
}

// granted returns the time to live of a lease in seconds, 0 if there is no such lease.
func (s *source) granted(ctx context.Context, id kv.LeaseID) (int64, error) {
	l, err := s.lease(ctx, id, false)
	return l.Granted, err
}

// heldKeys reports whether the lease may have a key to import that was last written at or
// before a revision.
func (s *source) heldKeys(ctx context.Context, id kv.LeaseID, at kv.Revision) (bool, error) {
	l, err := s.lease(ctx, id, true)
	if err != nil || len(l.Keys) == 0 {
		return false, err
	}
	if _, isFile := s.from.(*File); isFile { // it names only the first key and the last
		last := kv.PointRange(l.Keys[len(l.Keys)-1])
		return s.keys.Overlaps(kv.Range{Start: l.Keys[0], End: last.End}), nil
	}
	for _, key := range l.Keys {
		if !s.keys.Contains(key) {
			continue
		}
		found, err := s.read(ctx, kv.RangeRequest{Range: kv.PointRange(key)})
		if err != nil || len(found.KVs) > 0 && found.KVs[0].ModRevision <= at {
			return err == nil, err
		}
	}
	return false, nil
}
