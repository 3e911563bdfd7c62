package auth

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	// viewTopic asks a node whether it has a version of the tables, and has noted that. If not,
	// it polls.
	viewTopic = "users"
	askPause  = 10 * time.Millisecond
)

func (k *Keeper) answerView(query []byte) []byte {
	version, _ := binary.Uvarint(query)
	if v := k.known.Load(); v != nil && min(v.version, k.noted.Load()) >= version {
		return []byte{1}
	}
	select {
	case k.pollNow <- struct{}{}:
	default:
	}
	return nil
}

// errUnreached is for a revocation that holds for all but the renewals in a tenant.
var errUnreached = fmt.Errorf("%w", kv.ErrUncertain)

// revocation is a change that takes something away.
type revocation struct {
	version uint64
	at      time.Time
	// ask is set if the nodes can be asked whether they know it.
	ask bool
	// tenants have users who lose something.
	tenants []kv.ShardID
}

// awaitViews waits until no node grants what was revoked: until all confirm the version, or older
// views have expired. A tenant's users renew leases by an expired view too, while most nodes of the
// tenant have no newer one. So these must confirm it first, or the error is errUnreached.
func (k *Keeper) awaitViews(ctx context.Context, r revocation) error {
	expiry, unreached := r.at.Add(ViewTTL), []kv.ShardID(nil)
	if r.ask && k.host != nil {
		var allKnow bool
		if allKnow, expiry, unreached = k.askWhoKnows(ctx, r); allKnow {
			return nil
		}
	}
	if wait := time.Until(expiry); wait > 0 && !(sched.RealTime{}).Sleep(ctx, wait) {
		return fmt.Errorf("%w: the change is made, other nodes follow within %v",
			kv.ErrUncertain, ViewTTL)
	}
	if len(unreached) > 0 {
		name := k.shardMap().TenantName(unreached[0])
		k.log.Warn("a revocation has not reached most nodes of a tenant, which may still renew "+
			"its leases", event.Command, "tenant", name)
		return kv.Because(errUnreached, "the change is made, but most nodes of tenant %q don't "+
			"answer. Until they learn of it, they may renew leases and serve serializable reads "+
			"as before; see miruvor status", name)
	}
	return nil
}

// askWhoKnows asks until all nodes confirm a revocation, or older views have expired. It returns
// when that is, and the tenants most of whose nodes have not confirmed it.
func (k *Keeper) askWhoKnows(
	ctx context.Context, r revocation,
) (allKnow bool, expiry time.Time, unreached []kv.ShardID) {
	expiry, unreached = r.at.Add(ViewTTL), slices.Clone(r.tenants)
	deadline := expiry
	if len(unreached) > 0 {
		deadline = time.Now().Add(k.policy.Timers.Beyond(ViewTTL))
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	isMapCurrent := ctx.Err() == nil && k.host.RefreshMap(ctx) == nil // a node may have just joined
	knows := map[kv.NodeID]bool{}
	for pause := askPause; ctx.Err() == nil; pause += askPause {
		if k.askVersion(ctx, r.version, knows) && isMapCurrent {
			return true, expiry, nil
		}
		unreached = slices.DeleteFunc(unreached, func(shard kv.ShardID) bool {
			isReached := k.holdsForMost(shard, func(node kv.NodeID) bool { return knows[node] })
			if isReached {
				expiry = time.Now().Add(ViewTTL)
			}
			return isReached
		})
		sched.RealTime{}.Sleep(ctx, pause)
	}
	return false, expiry, unreached
}

// askVersion adds the nodes that have a version of the tables, and reports whether all do.
func (k *Keeper) askVersion(ctx context.Context, version uint64, knows map[kv.NodeID]bool) bool {
	ctx, cancel := context.WithTimeout(ctx, k.policy.Timers.Beyond(pollInterval))
	defer cancel()
	all := true
	for _, a := range k.host.AskAll(ctx, viewTopic, binary.AppendUvarint(nil, version)) {
		knows[a.Node] = knows[a.Node] || len(a.Data) > 0
		all = all && knows[a.Node]
	}
	return all
}

// holdsForMost reports whether a condition holds for a majority of a shard's nodes, or the shard
// is gone.
func (k *Keeper) holdsForMost(shard kv.ShardID, holds func(kv.NodeID) bool) bool {
	s := k.shardMap().Shard(shard)
	if s == nil || len(s.Nodes) == 0 {
		return true
	}
	return verdict.HasMajority(s.Nodes, holds)
}

// widerMax is the number of revocations whose repeats a node recognizes.
const widerMax = 4

// keepWider keeps the tables of a view, if the next revokes something in a tenant. It may be nil.
func (k *Keeper) keepWider(before, after *view) {
	if before == nil || before.version == after.version || len(after.tables.Tenants) == 0 {
		return
	}
	if _, tenants := narrowing(&before.tables, &after.tables); len(tenants) > 0 {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.wider = append(slices.Clone(k.wider[max(len(k.wider)-widerMax+1, 0):]), &before.tables)
	}
}

// repeatedIn returns the tenants in which a change would revoke something if they have missed the
// last revocations. A command that is repeated after errUnreached must wait for them again.
func (k *Keeper) repeatedIn(c Change) (tenants []kv.ShardID) {
	k.mu.Lock()
	wider := k.wider
	k.mu.Unlock()
	for _, before := range wider {
		if after, err := c(*before); err == nil {
			_, more := narrowing(before, &after)
			tenants = append(tenants, more...)
		}
	}
	return tenants
}
