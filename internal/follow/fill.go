package follow

import (
	"context"
	"io"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
)

// Fill replays a snapshot in etcd's format, without its users, into a new tenant that no client has
// reached yet. The tenant then serves at the snapshot's revision, and its leases begin to expire.
// name is for errors. Fill runs on any node, and may be repeated if it breaks off. It returns
// kv.ErrNoSpace if the snapshot exceeds the quota.
func (s *Store) Fill(
	ctx context.Context, name string, file io.ReadSeeker,
) (etcdfile.Summary, error) {
	snap, err := readSnapshot(ctx, name, file, 0)
	if err == nil {
		err = s.checkRoom(ctx, snap.versionBytes)
	}
	if err != nil {
		return snap.Summary, err
	}
	r, err := s.read(ctx)
	if err == nil && r.Mode != wire.ModeCopying {
		err = s.checkNew(ctx)
	}
	if err != nil {
		return snap.Summary, err
	}
	defer s.progress.copied(0, 0)
	filling := session{driver: &driver{Store: s}, link: link{store: s}, anywhere: true}
	next := record{Mode: wire.ModeCopying, Epoch: r.Epoch, Session: s.cfg.Runtime.Random()}
	return snap.Summary, filling.replace(ctx, next, wire.ModePrimary, snap.parts)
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
