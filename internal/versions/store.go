package versions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// Options say how a Store reads. The zero Options read all keys as of now.
type Options struct {
	// Request has the range and the revision to read, the size of a page, and whether the reads
	// hold their revision against compactions. A BytesMax of 0 means 4 MiB.
	Request kv.RangeRequest
	Retry   Retry
	// Temp takes a file of the keys' size while ByRevision sorts them.
	Temp Temp
	// Floor makes OpenHistory read as if the store were compacted there, at least.
	Floor kv.Revision
}

const defaultPageBytes = 4 << 20

// Store is the Source for a running store, whose clients may go on writing.
type Store struct {
	from kv.Store
	opts Options
	head Head
	// opened has the page that Open has read, until Keys takes it.
	opened *Cursor
	// leased has the leases of all versions that were visited.
	leased map[kv.LeaseID]bool

	// historyFrom is the first revision to watch, and 0 for a source without history.
	historyFrom kv.Revision
	stream      kv.WatchStream
	// atFloor has the keys that were written at the floor, until the watch first answers.
	atFloor []kv.Event
}

// New returns a source without history, for the revision that the options name. It asks nothing.
func New(from kv.Store, opts Options) *Store {
	opts.Request.BytesMax = cmp.Or(opts.Request.BytesMax, defaultPageBytes)
	at := opts.Request.Revision
	return &Store{
		from: from, opts: opts, head: Head{Revision: at, Floor: at + 1},
		leased: map[kv.LeaseID]bool{},
	}
}

// Open is like New, but reads the first page. That page fixes the revision if the options name
// none. Open returns kv.ErrCompacted and kv.ErrFutureRevision.
func Open(ctx context.Context, from kv.Store, opts Options) (*Store, error) {
	s := New(from, opts)
	first := Cursor{Read: s.readFirst, Request: s.opts.Request}
	if _, err := first.Peek(ctx); err != nil {
		return nil, err
	}
	at := cmp.Or(s.head.Revision, first.Revision)
	first.Read, first.Request.Revision = s.readPage, at
	s.head, s.opened = Head{Revision: at, Floor: at + 1}, &first
	return s, nil
}

// readFirst sends the first request of a job. A failure loses no work yet, so the caller learns of
// it at once, unless it has asked for a long time of retries.
func (s *Store) readFirst(
	ctx context.Context, req kv.RangeRequest,
) (resp kv.RangeResponse, err error) {
	attempt := s.opts.Retry.Once
	if s.opts.Retry.For > 0 {
		attempt = s.opts.Retry.Do
	}
	err = attempt(ctx, func(ctx context.Context) (err error) {
		resp, err = s.from.Range(ctx, req)
		return err
	})
	return resp, err
}

func (s *Store) readPage(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, err := Retried(s.opts.Retry, s.from.Range)(ctx, req)
	if err != nil {
		err = fmt.Errorf("keys from %.100q on: %w", req.Start, err)
	}
	return resp, err
}

// Head implements Source. With a history, ByRevision and CatchUp raise its Revision to the last one
// that they have read.
func (s *Store) Head() Head { return s.head }

// Close implements Source.
func (s *Store) Close() {
	if s.stream != nil {
		s.stream.Close()
		s.stream = nil
	}
}

// Keys implements Source.
func (s *Store) Keys(ctx context.Context, keys kv.Range, visit func([]kv.KeyValue) error) error {
	return s.keysAt(ctx, keys, s.head.Revision, visit)
}

func (s *Store) keysAt(
	ctx context.Context, keys kv.Range, at kv.Revision, visit func([]kv.KeyValue) error,
) error {
	pages := s.opened
	if pages == nil || len(keys.Start) > 0 || keys.End != nil { // that page is of the whole range
		pages = &Cursor{Read: s.readPage, Request: s.opts.Request}
		pages.Request.Range, pages.Request.Revision = keys.Intersect(s.opts.Request.Range), at
	}
	s.opened = nil
	return pages.Each(ctx, func(page []kv.KeyValue) error {
		for i := range page {
			s.noteLease(page[i].Lease)
		}
		return visit(page)
	})
}

func (s *Store) noteLease(id kv.LeaseID) {
	if id != 0 {
		s.leased[id] = true
	}
}

// Leases implements Source. A lease has no revision, so that of a visited key may have ended
// meanwhile. It then gets the shortest time to live: in a copy it ends at once and deletes its
// keys, as it has done in the store.
func (s *Store) Leases(ctx context.Context, visit func(*kv.Lease) error) error {
	var list kv.LeaseList
	err := s.opts.Retry.Do(ctx, func(ctx context.Context) (err error) {
		list, err = s.from.Leases(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("leases: %w", err)
	}
	return s.eachLease(ctx, list.IDs, visit)
}

// SomeLeases is like Leases, but lists none. It visits those of the visited keys, and those with
// the given IDs, even if they have ended.
func (s *Store) SomeLeases(
	ctx context.Context, ids []kv.LeaseID, visit func(*kv.Lease) error,
) error {
	for _, id := range ids {
		s.noteLease(id)
	}
	return s.eachLease(ctx, nil, visit)
}

// leasesAtOnce is the number of leases that are read before they are visited.
const leasesAtOnce = 1024

// eachLease visits the leases of the visited keys, and the listed ones that still exist.
func (s *Store) eachLease(
	ctx context.Context, listed []kv.LeaseID, visit func(*kv.Lease) error,
) error {
	ids := append(slices.Collect(maps.Keys(s.leased)), listed...)
	slices.SortFunc(ids, kv.LeaseID.CompareStored)
	for some := range slices.Chunk(slices.Compact(ids), leasesAtOnce) {
		found := make([]kv.Lease, len(some))
		err := sched.Each(s.opts.Retry.runtime(), len(some), func(i int) (err error) {
			found[i], err = s.lease(ctx, some[i])
			return err
		})
		for i := 0; i < len(found) && err == nil; i++ {
			if found[i].ID != 0 {
				err = visit(&found[i])
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lease reads one lease. The result has no ID if the lease has ended, and no visited key has it.
func (s *Store) lease(ctx context.Context, id kv.LeaseID) (l kv.Lease, err error) {
	err = s.opts.Retry.Do(ctx, func(ctx context.Context) (err error) {
		l, err = s.from.LeaseTimeToLive(ctx, id, false)
		return err
	})
	switch {
	case errors.Is(err, kv.ErrLeaseNotFound) && !s.leased[id]:
		return kv.Lease{}, nil
	case errors.Is(err, kv.ErrLeaseNotFound):
		l = kv.Lease{ID: id}
	case err != nil:
		return l, fmt.Errorf("lease %d: %w", id, err)
	}
	l.Granted = max(l.Granted, kv.LeaseTTLMin)
	l.TTL = min(max(l.TTL, 0), l.Granted)
	return l, nil
}
