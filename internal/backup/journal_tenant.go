package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/timeline"
	"github.com/miruvor/miruvor/internal/versions"
)

// tenantTrack has the spans of one shard in a journal.
type tenantTrack struct {
	// turn is held by the goroutine that uses the other fields.
	turn chan struct{}
	track
	tenant auth.Tenant
	// isNew means that the backup lacks the shard.
	isNew bool
	// last is an empty span at the end of the track, and zero before the first.
	last Span
	// leases, epoch and applied are the shard's at that point. leases are sorted.
	leases         []kv.LeaseID
	epoch, applied uint64
	bases          int
	// err is that of the last read.
	err error
}

// basesMax bounds the copies of all its keys that a tenant can cause in a journal. Those of up to
// smallBaseBytes don't count.
const (
	basesMax       = 8
	smallBaseBytes = 64 << 10
)

var (
	errCopying  = errors.New("it has yet to copy the cluster that it follows")
	errCompacts = errors.New("it keeps compacting changes before they are read")
)

// read appends a span up to the current revision, unless it would be empty. floor is the shard's
// last compaction.
func (t *tenantTrack) read(
	ctx context.Context, host Tenants, since time.Time, floor kv.Revision,
) error {
	tenant, err := host.Tenant(ctx, t.tenant.Shard)
	if err != nil {
		return err
	}
	store := tenant.(TenantStore)
	s := Span{Name: t.tenant.Name, Shard: t.tenant.Shard, Time: sched.Now(host).UTC()}
	mode, err := ModeOf(ctx, store)
	if err != nil || mode.Mode == wire.ModeCopying {
		return cmp.Or(err, errCopying)
	}
	if s.Revision, err = timeline.Current(ctx, tenant); err != nil {
		return err
	}
	list, err := store.Leases(ctx)
	if err != nil {
		return err
	}
	leases := slices.Sorted(slices.Values(list.IDs))
	if s.Revision == t.last.Revision && mode.Epoch == t.epoch && slices.Equal(leases, t.leases) {
		t.last.Time = s.Time
		return nil
	}
	times, err := timeline.Read(ctx, tenant, s.Revision)
	if err != nil {
		return err
	}
	next := s
	next.After, next.Times = s.Revision, times.Between(s.Revision, s.Revision).Encode()
	s.Granted, s.Ended = without(leases, t.leases), without(t.leases, leases)
	if t.begin(&s, mode.ModeState, times, since, floor); s.HasBase && t.bases == basesMax {
		return errCompacts
	}
	before := t.bytes
	err = t.append(func(out *writer) error {
		return unlessCopied(ctx, store, mode, writeSpan(ctx, store, out, &s))
	})
	if s.HasBase && t.bytes-before > smallBaseBytes {
		t.bases++
	}
	if err == nil {
		t.last, t.leases, t.epoch = next, leases, mode.Epoch
	}
	return err
}

// begin decides where a span begins, and whether it needs a base. The node may be unable to decrypt
// the backup, so the first one begins at a time before that.
func (t *tenantTrack) begin(
	s *Span, mode wire.ModeState, times timeline.Line, since time.Time, floor kv.Revision,
) {
	after := t.last.Revision
	switch {
	case after == 0:
		m, tooEarly := times.At(since)
		after = max(m.Revision, kv.FirstRevision)
		s.HasBase = t.isNew || tooEarly != nil || mode.Mode != wire.ModePrimary
	case mode.Epoch != t.epoch || s.Revision < after: // it may have copied its source again
		floor, s.HasBase = s.Revision, true
	}
	after = min(after, s.Revision)
	s.After = min(max(after, floor, t.tenant.Claimed), s.Revision)
	s.HasBase, s.Times = s.HasBase || s.After > after, times.Between(after, s.Revision).Encode()
}

// without returns the IDs that are not among some sorted others.
func without(ids, others []kv.LeaseID) []kv.LeaseID {
	return slices.DeleteFunc(slices.Clone(ids), func(id kv.LeaseID) bool {
		_, found := slices.BinarySearch(others, id)
		return found
	})
}

func writeSpan(ctx context.Context, store kv.Store, out *writer, s *Span) error {
	if err := out.json(kindSpan, s); err != nil {
		return err
	}
	opts := Options{PageBytes: aheadPageBytes, Hold: true}
	from := versions.New(store, opts.reading(s.After))
	if s.HasBase {
		err := from.Keys(ctx, kv.Range{}, func(page []kv.KeyValue) (err error) {
			for i := 0; i < len(page) && err == nil; i++ {
				err = out.change(&kv.Event{KV: page[i]})
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if s.After < s.Revision {
		if err := writeChanges(ctx, from, out, s.After, s.Revision); err != nil {
			return err
		}
	}
	return from.SomeLeases(ctx, s.Granted, out.lease)
}
