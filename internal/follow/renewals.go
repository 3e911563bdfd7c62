package follow

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// leasesSampled bounds the calls that one look at the source's leases costs it.
	leasesSampled = 2000
	// renewalsPause is the time between the first two such looks behind a fence. It doubles, up to
	// leasePause for each lease that is read.
	renewalsPause = 5 * time.Second
	leasePause    = 100 * time.Millisecond
	// renewalsKept bounds the leases of which a node remembers a renewal.
	renewalsKept = 100_000
)

// expiries says when leases end at the source. A renewal makes no event, but moves that time.
type expiries struct {
	of map[kv.LeaseID]expiry
	// firstTerm and lastTerm are the source's before and after the reads.
	firstTerm, lastTerm uint64
}

// expiry is a span of time, since a time to live is rounded, and an answer takes a while. It is
// zero for a lease that has ended.
type expiry struct{ earliest, latest time.Time }

// readExpiries asks for some of the source's leases, but those to skip.
func (s *Store) readExpiries(
	ctx context.Context, source Source, skip []kv.LeaseID,
) (found expiries, _ error) {
	first, err := source.Head(ctx, 0)
	if err != nil {
		return found, err
	}
	listed, err := source.Leases(ctx)
	if err != nil {
		return found, err
	}
	ids := without(listed.IDs, skip)
	spans := make([]expiry, min(len(ids), leasesSampled))
	err = s.each(len(spans), func(i int) error {
		began := s.cfg.Runtime.Now()
		lease, err := source.LeaseTimeToLive(ctx, ids[i], false)
		if left := time.Duration(lease.TTL) * time.Second; err == nil && left > 0 {
			spans[i] = expiry{began.Add(left), s.cfg.Runtime.Now().Add(left + time.Second)}
		}
		if errors.Is(err, kv.ErrLeaseNotFound) {
			return nil
		}
		return err
	})
	if err != nil {
		return found, err
	}
	last, err := source.Head(ctx, 0)
	found = expiries{map[kv.LeaseID]expiry{}, first.Term, last.Term}
	for i, span := range spans {
		found.of[ids[i]] = span
	}
	return found, err
}

// without deletes some from ids. It sorts some.
func without(ids, some []kv.LeaseID) []kv.LeaseID {
	slices.Sort(some)
	return slices.DeleteFunc(ids, func(id kv.LeaseID) bool {
		_, found := slices.BinarySearch(some, id)
		return found
	})
}

// renewedSince returns the leases that end later than before, sorted.
func (now expiries) renewedSince(before expiries) (ids []kv.LeaseID) {
	if now.lastTerm != before.firstTerm { // a new leader gives each lease its full time
		return nil
	}
	for id, was := range before.of {
		if !was.latest.IsZero() && now.of[id].earliest.After(was.latest) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// fencedLeases is what the leader has seen of the leases of a fenced source.
type fencedLeases struct {
	at    time.Time
	pause time.Duration
	last  expiries
	// renewed has those that were renewed behind the fence, and have not ended since.
	renewed []kv.LeaseID
}

// renewedBehindFence counts the leases that clients keep alive at a fenced etcd. They end here, so
// their locks get a second holder. A fenced Miruvor renews none, and lets none expire.
func (d *driver) renewedBehindFence(ctx context.Context, source Source) int {
	seen := &d.fencedLeases
	if d.since(seen.at) < max(seen.pause, renewalsPause) {
		return len(seen.renewed)
	}
	seen.at = d.cfg.Runtime.Now()
	if theirs, err := askLineage(ctx, source.Range); err != nil || theirs.State != "" {
		return len(seen.renewed)
	}
	if now, err := d.readExpiries(ctx, source, nil); err == nil {
		fresh := now.renewedSince(seen.last)
		hasEnded := func(id kv.LeaseID) bool { return now.of[id].latest.IsZero() }
		seen.renewed = append(slices.DeleteFunc(without(seen.renewed, fresh), hasEnded), fresh...)
		seen.last = now
		seen.pause = min(max(2*seen.pause, renewalsPause), time.Duration(len(now.of))*leasePause)
	}
	return len(seen.renewed)
}

// renewals has the leases that this node has renewed at the source, and when they would end.
type renewals struct {
	mu   sync.Mutex
	ends map[kv.LeaseID]time.Time
}

func (all *renewals) add(lease kv.Lease, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.ends == nil || len(all.ends) >= renewalsKept { // those in use come again
		all.ends = map[kv.LeaseID]time.Time{}
	}
	all.ends[lease.ID] = now.Add(time.Duration(lease.TTL) * time.Second)
}

// Renewed returns the leases that clients keep alive at the source through this node.
func (s *Store) Renewed() []kv.LeaseID {
	all, now := &s.renewals, s.cfg.Runtime.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.ends, func(_ kv.LeaseID, end time.Time) bool { return end.Before(now) })
	return slices.Sorted(maps.Keys(all.ends))
}
