package follow

import (
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// Fill replays a file's versions and leases into a new tenant that no client has reached yet. The
// tenant then serves at the file's revision, and its leases begin to expire. Fill runs on any node,
// and may be repeated if it breaks off. It returns kv.ErrNoSpace if the versions exceed the quota.
func (s *Store) Fill(ctx context.Context, from versions.Source) error {
	if err := s.checkRoom(ctx, from.Head().Bytes); err != nil {
		return err
	}
	r, err := s.read(ctx)
	if err == nil && r.Mode != wire.ModeCopying {
		err = s.checkNew(ctx)
	}
	if err != nil {
		return err
	}
	defer s.progress.copied(0, 0)
	filling := session{driver: &driver{Store: s}, link: link{store: s}, anywhere: true}
	next := record{Mode: wire.ModeCopying, Epoch: r.Epoch, Session: s.cfg.Runtime.Random()}
	return filling.replace(ctx, next, wire.ModePrimary, partsOf(ctx, from, from.Head().Bytes))
}

// partsOf returns the leases of a file, and then its versions. Their progress counts up to total.
func partsOf(ctx context.Context, from versions.Source, total int64) parts {
	return func(take func(*part) error) error {
		var leases [][2]int64
		err := from.Leases(ctx, func(l *kv.Lease) error {
			leases = append(leases, [2]int64{int64(l.ID), l.Granted})
			return nil
		})
		for some := range slices.Chunk(leases, batchWrites) {
			if err == nil {
				err = take(&part{Leases: some, Bytes: total})
			}
		}
		if err != nil {
			return err
		}
		var b batch
		head, done := from.Head(), 0.0
		cut := func() error {
			p := b.cut()
			p.Done, p.Bytes = int64(done/float64(max(head.Bytes, 1))*float64(total)), total
			return take(p)
		}
		err = from.ByRevision(ctx, func(events []kv.Event) error {
			for i := range events {
				done += float64(len(events[i].KV.Key) + len(events[i].KV.Value))
			}
			return b.add(events[0].KV.ModRevision, writesOf(events), cut)
		})
		if err != nil {
			return err
		}
		return take(&part{
			changes: b.changes, Through: head.Last(), Floor: head.Floor, Done: total, Bytes: total,
		})
	}
}

// parts returns the users of a source's snapshot, and then the rest of it.
func (snap *snapshot) parts(ctx context.Context) parts {
	return func(take func(*part) error) error {
		sum := &snap.Summary
		if err := take(&part{Users: &sum.Tables, Bytes: sum.Bytes}); err != nil {
			return err
		}
		return partsOf(ctx, snap, sum.Bytes)(take)
	}
}

// BeginCopy implements hosting.Copier.
func (s *Store) BeginCopy(ctx context.Context) (_ hosting.Copy, err error) {
	c := prefixCopy{&session{
		driver: &driver{Store: s}, link: link{store: s}, anywhere: true, floor: kv.FirstRevision,
	}}
	first := record{Mode: wire.ModeCopying, Generation: 1, Session: s.cfg.Runtime.Random()}
	c.link.record, c.position, err = s.set(ctx, first)
	return c, err
}

// prefixCopy implements hosting.Copy.
type prefixCopy struct{ *session }

func (c prefixCopy) Add(ctx context.Context, resp *kv.WatchResponse) error {
	return c.addResponse(ctx, resp)
}

func (c prefixCopy) Flush(ctx context.Context) error { return c.flush(ctx) }

func (c prefixCopy) Grant(ctx context.Context, l kv.Lease) error { return c.link.grant(ctx, l) }

func (c prefixCopy) Forget(ctx context.Context, id kv.LeaseID) error {
	return c.link.revoke(ctx, id)
}

func (c prefixCopy) Finish(ctx context.Context, floor kv.Revision) error {
	return c.finishCopy(ctx, floor, wire.ModePrimary)
}
