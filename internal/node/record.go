package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

var _ kv.RecordStore = (*Node)(nil)

// Record implements kv.RecordStore.
func (s *store) Record(
	ctx context.Context, name kv.RecordName, known uint64,
) (kv.Record, error) {
	return s.record(ctx, &wire.RecordRequest{Name: name, Version: known})
}

// LocalRecord implements kv.RecordStore.
func (s *store) LocalRecord(name kv.RecordName) (r kv.Record, ok bool) {
	if _, err := s.engine.Get(
		keyspace.MetaKey(nil, s.tenant, keyspace.KindApplied)); err != nil {
		return kv.Record{}, false
	}
	keys := keyspace.RecordSpan(s.tenant, name)
	it, err := s.engine.NewIter(keys.Start, keys.End)
	if err != nil {
		return kv.Record{}, false
	}
	defer func() { _ = it.Close() }()
	for on := it.First(); on; on = it.Next() {
		part, err := keyspace.ParseRecord(it.Value())
		if err != nil {
			return kv.Record{}, false
		}
		r.Version, r.Data = part.Version, append(r.Data, part.Data...)
	}
	return r, it.Error() == nil
}

// HadAuth implements auth.Host.
func (n *Node) HadAuth() bool { return n.dir.HadAuth() }

// NoteAuth implements auth.Host.
func (n *Node) NoteAuth(enabled bool) error { return n.dir.NoteAuth(enabled) }

// NoteUsers implements auth.Host.
func (n *Node) NoteUsers(r kv.Record) error { return n.dir.NoteUsers(r) }

// NotedUsers implements auth.Host.
func (n *Node) NotedUsers() kv.Record { return n.dir.NotedUsers() }

// TrustUsersFor implements auth.Host.
func (n *Node) TrustUsersFor(d time.Duration) { n.users.trust(n.cfg.hooks.clock(), d) }

// userTrust knows when the node could not check its callers.
type userTrust struct {
	// until is when it no longer can, and regained when it last could again. Both are 0 on a node
	// that serves no clients.
	until, regained atomic.Int64
}

func (u *userTrust) trust(now wire.Instant, d time.Duration) {
	if u.until.Load() < int64(now) {
		u.regained.Store(int64(now))
	}
	u.until.Store(int64(now) + int64(d))
}

// unknownAt is worker.Config.UsersUnknownAt.
func (u *userTrust) unknownAt(now wire.Instant) wire.Instant {
	if until := u.until.Load(); until != 0 && until < int64(now) {
		return now
	}
	return wire.Instant(u.regained.Load())
}

// ReplaceRecord implements kv.RecordStore.
func (s *store) ReplaceRecord(
	ctx context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	if len(data) > kv.RecordBytesMax {
		return 0, fmt.Errorf("%w: a record of %d bytes, the limit is %d", kv.ErrTooLarge, len(data),
			kv.RecordBytesMax)
	}
	if len(data) > feature.PreviousRecordBytesMax {
		if err := feature.LongRecords.Check(s.Level()); err != nil {
			return 0, kv.Because(kv.ErrTooLarge, "%v", err) // clients would repeat kv.ErrNotReady
		}
	}
	r, err := s.record(ctx, &wire.RecordRequest{
		Name: name, Version: version, Replace: true, Data: data,
	})
	return r.Version, err
}

// AppendRecord implements kv.RecordStore.
func (s *store) AppendRecord(
	ctx context.Context, name kv.RecordName, version uint64, tail []byte,
) (uint64, error) {
	if s.shards.Map().System.Format < feature.FormatAppends {
		return 0, errors.ErrUnsupported
	}
	r, err := s.record(ctx, &wire.RecordRequest{
		Name: name, Version: version, Replace: true, Append: true, Data: tail,
	})
	return r.Version, err
}

func (s *store) record(ctx context.Context, req *wire.RecordRequest) (kv.Record, error) {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{Record: req})
	switch {
	case err != nil:
		return kv.Record{}, err
	case r.Record == nil:
		return kv.Record{}, fmt.Errorf("%w: an answer without a record", kv.ErrUncertain)
	}
	return *r.Record, nil
}

// IsAlone implements auth.Member.
func (s *store) IsAlone(ctx context.Context) bool {
	alone := func() bool { return len(s.listedNodes(s.shards.Map())) == 1 }
	return alone() && s.RefreshMap(ctx) == nil && alone()
}
