package versions

import (
	"context"
	"sort"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// OpenHistory returns a source with all changes that the store still has, but none up to the
// revision after. The options name no revision. The caller closes the source.
func OpenHistory(
	ctx context.Context, from kv.Store, opts Options, after kv.Revision,
) (*Store, error) {
	s := New(from, opts)
	now, err := s.readFirst(ctx, s.askRevision())
	if err != nil {
		return nil, err
	}
	defer s.Close() // an idle watch would fill its queue while the keys are read
	// Shards have different floors if a recovery has kept a compaction in only some. A refusal
	// names the floor of one shard, so the floor rises until no shard refuses a watch. A floor
	// above now is from a new compaction, and there may be no end of those.
	floor := max(after, opts.Floor)
	if opts.Floor > now.Revision {
		return nil, kv.Because(kv.ErrCompacted, "no history follows revision %d", int64(floor-1))
	}
	for floor <= now.Revision {
		if err := s.watch(ctx, max(floor, kv.FirstRevision)); err != nil {
			return nil, err
		}
		resp, err := s.next(ctx, true)
		if err != nil {
			return nil, err
		}
		if resp.Compacted <= floor {
			break
		}
		floor = resp.Compacted
	}
	s.head = Head{Revision: max(now.Revision, floor), Floor: floor}
	s.historyFrom = max(floor, after+1)
	return s, nil
}

// askRevision returns a cheap request whose answer has the current revision.
func (s *Store) askRevision() kv.RangeRequest {
	return kv.RangeRequest{Range: s.opts.Request.Range, CountOnly: true}
}

// ByRevision implements Source.
func (s *Store) ByRevision(ctx context.Context, visit func([]kv.Event) error) error {
	floor := s.head.Floor
	if s.historyFrom == 0 {
		return keysByRevision(ctx, s.opts.Temp, s.Keys, visit)
	}
	if floor > 0 {
		keys := func(ctx context.Context, keys kv.Range, visit func([]kv.KeyValue) error) error {
			return s.keysAt(ctx, keys, floor, visit)
		}
		err := keysByRevision(ctx, s.opts.Temp, keys, func(events []kv.Event) error {
			if events[0].KV.ModRevision == floor {
				s.atFloor = events // no later revision reuses their memory
				return nil
			}
			return visit(events)
		})
		if err != nil {
			return err
		}
	}
	if err := s.watch(ctx, s.historyFrom); err != nil {
		return err
	}
	return s.readWatch(ctx, s.head.Revision, kv.RevisionMax, visit)
}

// CatchUp continues ByRevision of a source with history. It visits at least all changes that the
// store had at the call.
func (s *Store) CatchUp(ctx context.Context, visit func([]kv.Event) error) error {
	now, err := Retried(s.opts.Retry, s.from.Range)(ctx, s.askRevision())
	if err != nil {
		return err
	}
	return s.readWatch(ctx, now.Revision, kv.RevisionMax, visit)
}

// Changes visits the changes above the revision after, up to and including through.
func (s *Store) Changes(
	ctx context.Context, after, through kv.Revision, visit func([]kv.Event) error,
) error {
	defer s.Close()
	if err := s.watch(ctx, after+1); err != nil {
		return err
	}
	return s.readWatch(ctx, through, through, visit)
}

// watch replaces the stream by one that begins at a revision.
func (s *Store) watch(ctx context.Context, from kv.Revision) error {
	s.Close()
	stream, err := s.from.Watch(ctx)
	if err != nil {
		return err
	}
	s.stream = stream
	return s.opts.Retry.Do(ctx, func(context.Context) error {
		_, err := stream.Add(kv.WatchRequest{Range: s.opts.Request.Range, From: from})
		return err
	})
}

// watchIdleTimeout is how long a watch may deliver nothing before its reader gives up.
const watchIdleTimeout = 5 * time.Minute

// next returns the stream's next response. With progress, one comes even if nothing has changed.
func (s *Store) next(ctx context.Context, progress bool) (kv.WatchResponse, error) {
	if progress {
		s.stream.Progress()
	}
	ctx, cancel := context.WithTimeout(ctx, watchIdleTimeout)
	defer cancel()
	resp, err := s.stream.Next(ctx)
	if resp.TooLong {
		err = kv.LongRevisionError{Revision: resp.Compacted - 1}
	}
	return resp, err
}

// readWatch reads the stream until it has delivered the revision least. It visits the revisions up
// to most.
func (s *Store) readWatch(
	ctx context.Context, least, most kv.Revision, visit func([]kv.Event) error,
) error {
	for isFirst := true; ; isFirst = false {
		resp, err := s.next(ctx, isFirst) // the last revisions may have no event
		if err != nil {
			return err
		}
		if resp.Compacted != 0 {
			return kv.Because(kv.ErrCompacted, "the changes before revision %d were compacted "+
				"before they were read", int64(resp.Compacted))
		}
		// The watch has all events of the floor's revision, deletions too, and they replace the
		// keys in atFloor. It has none if a restore has left no history of that revision.
		if s.atFloor != nil && resp.Revision >= s.head.Floor {
			if len(resp.Events) == 0 || resp.Events[0].KV.ModRevision > s.head.Floor {
				resp.Events = append(s.atFloor, resp.Events...)
			}
			s.atFloor = nil
		}
		if err := s.visitEvents(resp.Events, most, visit); err != nil {
			return err
		}
		s.head.Revision = max(s.head.Revision, min(resp.Revision, most))
		if resp.Revision >= least {
			return nil
		}
	}
}

// visitEvents visits the events of each revision up to most.
func (s *Store) visitEvents(
	events []kv.Event, most kv.Revision, visit func([]kv.Event) error,
) error {
	for len(events) > 0 && events[0].KV.ModRevision <= most {
		rev := events[0].KV.ModRevision
		n := sort.Search(len(events), func(i int) bool { return events[i].KV.ModRevision > rev })
		for i := range n {
			s.noteLease(events[i].KV.Lease)
		}
		if err := visit(events[:n]); err != nil {
			return err
		}
		events = events[n:]
	}
	return nil
}
