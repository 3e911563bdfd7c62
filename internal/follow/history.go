package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
)

// This file decides whether the source continues the follower's history. A restore or a
// replacement ends the connections, so there is doubt only after a loss of contact.
//
//	before                     the evidence is                  in
//	a connection is used       the revision and the first key   Sample.Conflict
//	a session replays          the keys and the last change     compareKeys, checkResponse
//	users or tenants change    the revision and the contact     link.continuity
//
// The first two begin with the identity of the history. The rest is for an etcd, which has none,
// and for a source whose disks were rolled back.

// ownHistory returns the identity of a cluster's keys. That of a tenant is zero. It does not block.
func (s *Store) ownHistory(r *record) kv.History {
	m, founding := s.shardMap(), s.layout().Founding
	if founding == 0 {
		return kv.History{}
	}
	h, since := r.History, r.Recoveries
	if h.ID == 0 {
		h, since = cmp.Or(m.System.Restored, new(placement.Restored)).History, 0
		h.ID = kv.HistoryID(founding)
	}
	// A recovery runs offline, and its survivors need not agree on more than the map.
	if count := recovery.Count(m); count != since {
		id := fnv.New64a()
		fmt.Fprint(id, h.ID, s.Standing().Cluster, count)
		return kv.History{ID: kv.HistoryID(id.Sum64()), Parent: h.ID}
	}
	return h
}

func (s *Store) setHistory(next *record, h kv.History) {
	next.History, next.Recoveries = h, recovery.Count(s.shardMap())
}

// recoveries returns how many the cluster has had. They include each in which a shard has kept the
// revision of a standby. It does not block.
func (s *Store) recoveries() uint64 { return recovery.Count(cmp.Or(s.cfg.Cluster, s).shardMap()) }

// errDiverged means that the source has another history than this cluster.
var errDiverged = errors.New("the source was restored or replaced")

func diverged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", errDiverged, fmt.Sprintf(format, args...))
}

// Sample is the source's history, a revision that it has reached, and its first key at that
// revision, without the value. Each may be missing.
type Sample struct {
	History  kv.History
	Revision kv.Revision
	KVs      []kv.KeyValue
}

// Conflict says why an endpoint at the revision head has another history, or returns "".
func (own *Sample) Conflict(
	head kv.Revision, read func(kv.RangeRequest) (kv.RangeResponse, error),
) (string, error) {
	if head < own.Revision {
		return fmt.Sprintf("is at revision %d, behind the follower", int64(head)), nil
	}
	if own.History.ID != 0 {
		theirs, err := parseLineage(read(kv.RangeRequest{Range: lineageKey}))
		if err != nil {
			return "", err
		}
		if own.History.Differs(theirs.History) {
			return "has the source's cluster ID, but another history", nil
		}
	}
	if len(own.KVs) == 0 {
		return "", nil
	}
	first := own.KVs[0]
	theirs, err := read(kv.RangeRequest{
		Range: kv.PointRange(first.Key), Revision: own.Revision, KeysOnly: true,
	})
	switch {
	case errors.Is(err, kv.ErrCompacted):
	case err != nil:
		return "", err
	case len(theirs.KVs) == 0 || theirs.KVs[0].ModRevision != first.ModRevision:
		return "has the source's cluster ID, but other keys", nil
	}
	return "", nil
}

// compareKeys compares the keys here with the source's at the position: their number, and all of
// them or the first ones.
func (s *session) compareKeys(ctx context.Context, all bool) (err error) {
	var found Comparison
	for start, more := []byte(nil), true; more && err == nil; more = all && start != nil {
		if start, err = found.addPage(ctx, s.link, start, s.position); found.Different > 0 {
			return diverged("its keys differ at revision %d", int64(s.position))
		}
	}
	return err
}

// checkResponse compares all keys if the watch passes the position without repeating it. A source
// that has lost its last writes skips their revisions.
func (s *session) checkResponse(ctx context.Context, resp *kv.WatchResponse) error {
	switch {
	case len(resp.Events) > 0 && resp.Events[0].KV.ModRevision <= s.position:
		s.unconfirmed = false
	case s.unconfirmed && resp.Revision > s.position:
		s.unconfirmed = false
		return s.compareKeys(ctx, true)
	}
	return nil
}

// checkRepeated compares an event with the version from a snapshot or an earlier session.
func (s *session) checkRepeated(ctx context.Context, e *kv.Event) error {
	own, err := s.Node.Range(ctx, kv.RangeRequest{Range: kv.PointRange(e.KV.Key)})
	if err == nil && (e.Deleted != (len(own.KVs) == 0) || !e.Deleted && !same(own.KVs[0], e.KV)) {
		if own.Revision != s.position {
			return errSuperseded
		}
		return diverged("its revision %d is another one", int64(e.KV.ModRevision))
	}
	return err
}

// checkCompacted returns errDiverged if the snapshot of a source that has compacted past the
// position does not continue the keys here. What it still has from before must be here too.
func (s *session) checkCompacted(ctx context.Context, snap *snapshot) error {
	if !s.knowsHistory() && snap.looksBumped() {
		return diverged("it has compacted past revision %d, and no write since is left",
			int64(s.position))
	}
	for _, theirs := range snap.witnesses {
		if theirs.Key == nil || snap.Head().Floor <= s.position {
			continue
		}
		own, err := s.Node.Range(ctx,
			kv.RangeRequest{Range: kv.PointRange(theirs.Key), KeysOnly: true})
		switch {
		case err != nil:
			return err
		case own.Revision != s.position:
			return errSuperseded
		case len(own.KVs) == 0 || !leadsTo(own.KVs[0], theirs, s.position):
			return diverged("it had other keys at revision %d", int64(s.position))
		}
	}
	return nil
}

// leadsTo reports whether a later version of a key can come from the one at a position.
func leadsTo(own, later kv.KeyValue, position kv.Revision) bool {
	if later.ModRevision <= position { // it may have been replaced by then, and not removed yet
		return own.CreateRevision == later.CreateRevision && own.ModRevision >= later.ModRevision
	}
	puts := later.Version - own.Version
	return own.CreateRevision == later.CreateRevision && 0 < puts &&
		puts <= int64(later.ModRevision-position)
}

// continuity is how far the source is known to continue the follower's history.
type continuity int

const (
	// compactedPast may be a restore with a raised revision. The session starts over.
	compactedPast continuity = iota
	// interrupted means that it has the follower's revision. A restore may still have undone what
	// takes no revision.
	interrupted
	// unbroken means that it has answered ever since its users and tenants were last mirrored.
	unbroken
)

// continuity returns errDiverged if the source is behind the follower, and kv.ErrFenced if that no
// longer follows under the link's record.
func (l link) continuity(ctx context.Context) (continuity, error) {
	s, found := l.store, interrupted
	if l.record.state() == kv.Copying {
		return found, nil
	}
	position, err := s.await(ctx, 0)
	if err != nil {
		return found, err
	}
	head, err := l.head(ctx, position)
	switch {
	case errors.Is(err, kv.ErrCompacted):
		found, err = compactedPast, nil
	case err != nil || head < position:
		err = cmp.Or(err, errDiverged)
	default:
		s.progress.update(func() {
			if s.since(s.progress.contact.keptAt) < contactMax {
				found = unbroken
			}
		})
	}
	return found, l.confirm(ctx, err)
}

// contact is this node's contact with the source.
type contact struct {
	// keptAt is when the users and tenants were last mirrored, and zero if it was lost since.
	keptAt, lostAt time.Time
}

// contactMax is more than the longest pause between two polls of the users.
const contactMax = 2 * stallMax

// keepContact notes that the users and tenants are the source's, as of began or later.
func (s *Store) keepContact(began time.Time) {
	c, now := &s.progress.contact, s.cfg.Runtime.Now()
	s.progress.update(func() {
		if began.After(c.lostAt) {
			c.keptAt = now
		}
	})
}

func (s *Store) loseContact() {
	lost := contact{lostAt: s.cfg.Runtime.Now()}
	s.progress.update(func() { s.progress.contact = lost })
}
