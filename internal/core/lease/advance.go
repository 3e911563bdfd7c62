package lease

import (
	"container/heap"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// advanceMax limits the leases in one Advance, so that the log entry with their records
// is not too large.
const advanceMax = 5000

// Advance starts revoking expired leases, which it returns in order, and checkpoints the
// others that are due. It handles at most advanceMax; the next call continues. applied is the last
// batch that is applied.
func (l *Lessor) Advance(now wire.Instant, applied uint64) (expired []kv.LeaseID) {
	for n := 0; n < advanceMax && len(l.events) > 0 && l.events[0].at <= now; n++ {
		h := l.events[0].lease
		switch {
		case l.leases[h.id] != h || h.revoking:
			heap.Pop(&l.events)
			continue
		case l.frozen:
			h.renew(now)
		case h.deadline <= now && l.expiry(h) > now:
			l.events[0].at = l.expiry(h)
			heap.Fix(&l.events, 0)
			continue
		case h.deadline <= now:
			heap.Pop(&l.events)
			l.Revoke(now, h.id)
			expired = append(expired, h.id)
			continue
		case h.checkpoint <= now && h.batch > applied:
			// A renewal may wait for that batch. With a slow log it would never catch up.
			h.checkpoint = after(now, h.interval())
		case h.checkpoint <= now:
			h.left = time.Duration(h.deadline - now)
			h.checkpoint = after(now, h.interval())
			l.stats.Checkpoints++
			l.change(h)
		}
		l.events[0].at = h.next()
		heap.Fix(&l.events, 0)
	}
	return expired
}

// next returns the time of the lease's next event. A renewal only makes it later, and
// so needs no other event.
func (h *leaseState) next() wire.Instant { return min(h.deadline, h.checkpoint) }

// event schedules a check of a lease.
type event struct {
	at    wire.Instant
	lease *leaseState
}

// events is a min-heap by time, then lease ID.
type events []event

func (e *events) add(h *leaseState) { heap.Push(e, event{at: h.next(), lease: h}) }

func (e events) Len() int { return len(e) }

func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].lease.id < e[j].lease.id
}

func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }

func (e *events) Push(x any) { *e = append(*e, x.(event)) }

func (e *events) Pop() any {
	last := len(*e) - 1
	x := (*e)[last]
	(*e)[last] = event{}
	*e = (*e)[:last]
	return x
}

// Change is a lease update for the log. A nil Record deletes the lease.
type Change struct {
	ID     kv.LeaseID
	Record *keyspace.LeaseRecord
}

// change puts a lease into the next batch.
func (l *Lessor) change(h *leaseState) {
	h.batch = l.batch
	if !h.dirty {
		h.dirty = true
		l.dirty = append(l.dirty, h.id)
	}
}

// HasChanges reports whether Take would return a batch.
func (l *Lessor) HasChanges() bool { return len(l.dirty) > 0 }

// Take returns the next batch, which must be applied after all earlier ones. There is
// none without changes.
func (l *Lessor) Take() (batch uint64, changes []Change) {
	if len(l.dirty) == 0 {
		return 0, nil
	}
	taken := make(map[kv.LeaseID]bool, len(l.dirty))
	for _, id := range l.dirty {
		if taken[id] {
			continue // removed and granted again
		}
		taken[id] = true
		changes = append(changes, Change{ID: id, Record: l.record(id)})
	}
	l.dirty = nil
	l.batch++
	return l.batch - 1, changes
}

// record returns the lease's record for the log, nil if the lease does not exist.
func (l *Lessor) record(id kv.LeaseID) *keyspace.LeaseRecord {
	h, ok := l.leases[id]
	if !ok {
		return nil
	}
	h.dirty = false
	return &keyspace.LeaseRecord{
		GrantID: h.grantID, TTLSeconds: int64(h.ttl / time.Second),
		LeftMillis: h.left.Milliseconds(), Revoking: h.revoking,
		Shards: h.shards, FirstFuture: h.firstFuture,
	}
}
