package lease

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Lessor tracks all leases. The zero value has none.
type Lessor struct {
	leases map[kv.LeaseID]*leaseState
	// events has one event for each lease that is not being revoked, at or before the
	// time of its next expiry or checkpoint.
	events events
	// dirty lists the leases that changed since the last batch.
	dirty []kv.LeaseID
	// batch is the number of the next batch.
	batch uint64
	// lastGrantID is the highest GrantID in use.
	lastGrantID uint64
	stats       Stats
	frozen      bool
	outage      outage
}

// leaseState is what the lessor knows of a lease.
type leaseState struct {
	id      kv.LeaseID
	grantID uint64
	ttl     time.Duration
	// deadline is the time of expiry; left is the remaining time in the log, or after the
	// current batch. checkpoint is when to write a lower value.
	deadline   wire.Instant
	left       time.Duration
	checkpoint wire.Instant
	shards     []kv.ShardID
	// firstFuture is the lowest of any Attach, 0 if it is unknown.
	firstFuture kv.ShardID
	revoking    bool
	// batch is the number of the batch with the lease's last change.
	batch uint64
	dirty bool
}

// State is the state of a lease, as clients see it.
type State uint8

// The states. A lease that is Ending has expired or is being revoked: it will be
// Unknown soon, and can't be used any more.
const (
	Unknown State = iota
	Alive
	Ending
)

// Stats holds the lease metrics.
type Stats struct {
	// Held counts the leases, Revoking those that are being revoked.
	Held, Revoking int
	// Granted, Renewed, Expired and Checkpoints count events on this node.
	Granted, Renewed, Expired, Checkpoints uint64
	// Revoked includes Expired.
	Revoked uint64
}

// leasesMax bounds the leases of a cluster.
const leasesMax = 1_000_000

// Lead resets the lessor for a new term. The caller then calls Load for every record.
func (l *Lessor) Lead(term uint64) {
	*l = Lessor{
		leases: map[kv.LeaseID]*leaseState{}, batch: 1, lastGrantID: term << 32, stats: l.stats,
		outage: l.outage,
	}
	l.stats.Revoking = 0
}

// Load restores a lease from its record.
func (l *Lessor) Load(now wire.Instant, id kv.LeaseID, r *keyspace.LeaseRecord) {
	left := time.Duration(r.LeftMillis) * time.Millisecond
	h := &leaseState{
		id: id, grantID: r.GrantID, ttl: seconds(r.TTLSeconds), left: left,
		deadline: after(now, left),
		shards:   slices.Clone(r.Shards), firstFuture: r.FirstFuture, revoking: r.Revoking,
	}
	h.checkpoint = after(now, h.interval())
	l.leases[id] = h
	if h.revoking {
		l.stats.Revoking++
		return
	}
	l.events.add(h)
}

// Delay extends all leases. Call it after the last Load, to make up for the time in which
// nobody could renew them.
func (l *Lessor) Delay(by time.Duration) {
	for i := range l.events {
		h := l.events[i].lease
		h.deadline, h.checkpoint = after(h.deadline, by), after(h.checkpoint, by)
		l.events[i].at = h.next()
	}
}

// Freeze stops or resumes expiry. It gives all leases that are not being revoked their full time,
// since they may have been renewed in another cluster, and returns them.
func (l *Lessor) Freeze(now wire.Instant, frozen bool) (alive []kv.LeaseID) {
	l.frozen = frozen
	for _, e := range l.events {
		if h := e.lease; l.leases[h.id] == h && !h.revoking {
			l.Extend(now, h.id)
			alive = append(alive, h.id)
		}
	}
	return alive
}

// Grant makes a lease; id is not 0, ttl in seconds. It returns
// kv.ErrLeaseExists, kv.ErrLeaseTTLTooLarge and kv.ErrTooManyRequests.
func (l *Lessor) Grant(now wire.Instant, id kv.LeaseID, ttl int64) (batch uint64, err error) {
	switch _, taken := l.leases[id]; {
	case ttl > kv.LeaseTTLMax:
		return 0, fmt.Errorf("%w: %d seconds, the limit is %d", kv.ErrLeaseTTLTooLarge, ttl,
			int64(kv.LeaseTTLMax))
	case taken:
		return 0, fmt.Errorf("%w: %d", kv.ErrLeaseExists, id)
	case len(l.leases) >= leasesMax:
		return 0, fmt.Errorf("%w: there are %d leases already", kv.ErrTooManyRequests, leasesMax)
	}
	l.lastGrantID++
	h := &leaseState{id: id, grantID: l.lastGrantID, ttl: seconds(max(ttl, kv.LeaseTTLMin))}
	l.leases[id] = h
	l.stats.Granted++
	h.renew(now)
	l.change(h)
	l.events.add(h)
	return h.batch, nil
}

// State returns the state of a lease.
func (l *Lessor) State(now wire.Instant, id kv.LeaseID) State {
	h, ok := l.leases[id]
	switch {
	case !ok:
		return Unknown
	case h.revoking || l.expiry(h) <= now && !l.frozen:
		return Ending
	}
	return Alive
}

// Renew gives a lease that is Alive its full time again.
func (l *Lessor) Renew(now wire.Instant, id kv.LeaseID) (batch uint64) {
	l.stats.Renewed++
	return l.Extend(now, id)
}

// Extend repeats Renew when its batch is applied: the time to live starts with the
// answer. If the batch differs, there was a checkpoint meanwhile, and the answer has to
// wait again.
func (l *Lessor) Extend(now wire.Instant, id kv.LeaseID) (batch uint64) {
	h := l.leases[id]
	if h.left < h.ttl {
		l.change(h)
	}
	h.renew(now)
	return h.batch
}

// Attach notes that keys of a shard may be attached to a lease that is not being revoked. Shards
// that are split off from now on have the ID firstFuture or a higher one.
func (l *Lessor) Attach(id kv.LeaseID, shard, firstFuture kv.ShardID) (batch uint64) {
	h := l.leases[id]
	if len(h.shards) == 0 || firstFuture < h.firstFuture { // a recovery may free IDs
		h.firstFuture = firstFuture
		l.change(h)
	}
	if i, found := slices.BinarySearch(h.shards, shard); !found {
		h.shards = slices.Insert(slices.Clip(h.shards), i, shard)
		l.change(h)
	}
	return h.batch
}

// Adopt reconciles a lease that a data shard knows under grantID, after a recovery that
// may have lost some of its state here. An Unknown lease becomes Ending, and the caller
// must revoke it. Call Attach next.
func (l *Lessor) Adopt(now wire.Instant, id kv.LeaseID, grantID uint64) {
	h := l.leases[id]
	if h == nil {
		h = &leaseState{id: id, ttl: seconds(kv.LeaseTTLMin), deadline: l.outage.before(now)}
		l.leases[id] = h
	}
	if h.firstFuture != 0 { // the recovery may have undone splits
		h.firstFuture = 0
		l.change(h)
	}
	if grantID > h.grantID { // or the shard would not close it
		h.grantID = grantID
		l.change(h)
	}
	if grantID>>32 == l.lastGrantID>>32 { // a later term's ID would exceed the next leader's
		l.lastGrantID = max(l.lastGrantID, grantID)
	}
}

// Revoke starts revoking an existing lease.
func (l *Lessor) Revoke(now wire.Instant, id kv.LeaseID) (batch uint64) {
	h := l.leases[id]
	if !h.revoking {
		if l.expiry(h) <= now && !l.frozen {
			l.stats.Expired++
		}
		l.stats.Revoked++
		h.revoking = true
		l.stats.Revoking++
		l.change(h)
	}
	return h.batch
}

// Rewrite writes the record of a lease again. Once the batch is applied, it is certain that no
// other leader had ended the lease before the call.
func (l *Lessor) Rewrite(id kv.LeaseID) (batch uint64) {
	h := l.leases[id]
	l.change(h)
	return h.batch
}

// Remove ends a lease that is being revoked.
func (l *Lessor) Remove(id kv.LeaseID) (batch uint64) {
	h := l.leases[id]
	l.change(h)
	delete(l.leases, id)
	l.stats.Revoking--
	return h.batch
}

// Lease describes a lease that exists.
func (l *Lessor) Lease(now wire.Instant, id kv.LeaseID) (lease kv.Lease, batch uint64) {
	h := l.leases[id]
	left := time.Duration(max(0, h.deadline-now))
	return kv.Lease{
		ID: id, TTL: int64(left / time.Second), Granted: int64(h.ttl / time.Second),
	}, h.batch
}

// GrantID returns the GrantID of a lease that exists.
func (l *Lessor) GrantID(id kv.LeaseID) uint64 { return l.leases[id].grantID }

// Shards returns the sorted shards that may have keys attached to an existing lease. The
// caller must not modify the slice. Shards split off from them may have such keys too,
// unless their ID is below firstFuture.
func (l *Lessor) Shards(id kv.LeaseID) (shards []kv.ShardID, firstFuture kv.ShardID) {
	h := l.leases[id]
	return h.shards, h.firstFuture
}

// IDs returns the IDs of all leases, sorted.
func (l *Lessor) IDs() []kv.LeaseID { return slices.Sorted(maps.Keys(l.leases)) }

// Stats returns the current metrics.
func (l *Lessor) Stats() Stats {
	s := l.stats
	s.Held = len(l.leases)
	return s
}

// renew gives the lease its full time again.
func (h *leaseState) renew(now wire.Instant) {
	h.deadline, h.left = after(now, h.ttl), h.ttl
	h.checkpoint = after(now, h.interval())
}

// interval returns the time between checkpoints, which bounds a new leader's error in the
// remaining time.
func (h *leaseState) interval() time.Duration { return max(time.Second, h.ttl/10) }

// seconds converts n to a Duration, saturating on overflow.
func seconds(n int64) time.Duration {
	return time.Duration(min(n, math.MaxInt64/int64(time.Second))) * time.Second
}

// after returns now+d, saturating on overflow.
func after(now wire.Instant, d time.Duration) wire.Instant {
	if wire.Instant(d) > math.MaxInt64-now {
		return math.MaxInt64
	}
	return now + wire.Instant(d)
}
