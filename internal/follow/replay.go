package follow

import (
	"context"
	"errors"
	"sort"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// batch has the changes for one log entry.
type batch struct {
	changes []byte
	writes  int
	// through is the last complete revision, 0 for none.
	through kv.Revision
	// leases are those of its puts.
	leases []kv.LeaseID
}

const (
	// A batch is replayed once it has so many bytes.
	batchBytes = 1 << 20
	// batchWrites bounds the writes of an entry. The leader looks up the previous version of each
	// in one pass, which must fit into a time slice, or its heartbeats come late.
	batchWrites = cost.SliceSeeks
	// A revision takes several entries if it has more than batchWrites, or more than entryBytes.
	entryBytes = 4 * batchBytes
)

// addResponse adds the new revisions of a response to the batch.
func (s *session) addResponse(ctx context.Context, resp *kv.WatchResponse) (err error) {
	// kv.ByRevision would drop the earlier events of a key, which spare resolve its reads.
	for rest, n := resp.Events, 0; len(rest) > 0; rest = rest[n:] {
		rev := rest[0].KV.ModRevision
		n = sort.Search(len(rest), func(i int) bool { return rest[i].KV.ModRevision > rev })
		switch events := rest[:n]; {
		case rev == s.position:
			err = s.checkRepeated(ctx, &events[len(events)-1]) // others may be overwritten
		case rev > s.position:
			err = s.addRevision(ctx, events)
		}
		if err != nil {
			return err
		}
	}
	s.batch.through = max(s.batch.through, resp.Revision)
	return nil
}

// addRevision adds all events of one revision, and replays the batch when it is full.
func (s *session) addRevision(ctx context.Context, events []kv.Event) error {
	if err := checkSizes(events); err != nil {
		return errors.Join(err, s.flush(ctx))
	}
	rev, writes := events[0].KV.ModRevision, writesOf(events)
	if s.link.record.Mode == wire.ModeFollowing && len(firstPart(writes)) < len(writes) {
		return s.replayLarge(ctx, rev, writes)
	}
	return s.batch.add(rev, writes, func() error { return s.flush(ctx) })
}

// add adds the writes of one revision. It calls flush, which empties b, whenever b is full.
func (b *batch) add(rev kv.Revision, writes []mvcc.Write, flush func() error) error {
	for offset := 0; offset < len(writes); {
		first := firstPart(writes[offset:])
		fits := b.writes+len(first) <= batchWrites && mvcc.EffectBytes(first) <= batchBytes
		if !fits && b.writes > 0 {
			if err := flush(); err != nil {
				return err
			}
		}
		b.changes = replica.AppendChange(b.changes, rev, offset, first)
		b.writes += len(first)
		for i := range first {
			if first[i].Lease != 0 {
				b.leases = append(b.leases, first[i].Lease)
			}
		}
		if offset += len(first); offset == len(writes) {
			b.through = rev
		}
		if offset < len(writes) || len(b.changes) >= batchBytes || b.writes >= batchWrites {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// writesOf returns the net effect of a revision's events: etcd may have several for one key.
func writesOf(events []kv.Event) []mvcc.Write {
	writes, places := make([]mvcc.Write, 0, len(events)), map[string]int{}
	for _, e := range events {
		w := mvcc.Write{
			Key: e.KV.Key, Value: e.KV.Value, Create: e.KV.CreateRevision, Version: e.KV.Version,
			Lease: e.KV.Lease, Tombstone: e.Deleted,
		}
		if i, again := places[string(w.Key)]; again {
			writes[i].Then(w)
			continue
		}
		places[string(w.Key)], writes = len(writes), append(writes, w)
	}
	return writes
}

// firstPart returns the first writes that fit into an entry, at least one.
func firstPart(writes []mvcc.Write) []mvcc.Write {
	size := 0
	for i := range writes {
		size += mvcc.EffectBytes(writes[i : i+1])
		if i > 0 && size > entryBytes || i == batchWrites {
			return writes[:i]
		}
	}
	return writes
}

// flush replays the batch.
func (s *session) flush(ctx context.Context) error {
	b := s.batch
	s.batch = batch{}
	if err := s.keepUp(ctx); err != nil || len(b.changes) == 0 && b.through <= s.position {
		return err
	}
	if s.link.record.Mode == wire.ModeFollowing { // a snapshot lists its leases
		err := s.grantUsed(ctx, b.leases)
		for errors.Is(err, errSuperseded) && s.rejoin(ctx, s.link.record) == nil {
			err = s.grantUsed(ctx, b.leases)
		}
		if err != nil {
			return err
		}
	}
	return s.send(ctx, &b)
}

func (s *session) send(ctx context.Context, b *batch) error {
	r, through := s.link.record, max(b.through, s.position)
	resp, err := s.persist(ctx, wire.Follow{
		Op: wire.FollowReplay, ModeState: wire.ModeState{Epoch: r.Epoch},
		After: s.position, Through: through, Changes: b.changes,
	})
	switch {
	case errors.Is(err, kv.ErrConflict):
		return s.resolve(ctx, b, err)
	case err != nil:
		return err
	case resp.Epoch > r.Epoch && b.through == 0: // the new epoch may have dropped the other parts
		return errSuperseded
	case resp.Epoch > r.Epoch && s.rejoin(ctx, r) == nil: // a tenant gets a mode without a push
		return s.send(ctx, b)
	case resp.Epoch != r.Epoch || resp.Revision != through:
		return errSuperseded
	}
	s.position = through
	return nil
}
