package auth

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// settle finishes work that all nodes know of. Any number of nodes may do so at once.
func (k *Keeper) settle(ctx context.Context, work unsettled) error {
	var changes []Change
	var failed error
	for _, e := range work.handovers {
		if e.Handover.Restore {
			changes = append(changes, endHandover(&e, false))
			continue
		}
		from := kv.DefaultTenant
		if e.Handover.Back {
			from = e.Shard
		}
		resp, err := k.firstKey(ctx, from, e.Prefix)
		if err != nil && !errors.Is(err, kv.ErrTenantNotFound) {
			failed = err
			continue
		}
		if len(resp.KVs) > 0 {
			k.logPrefixKept(e.Prefix)
		}
		changes = append(changes, endHandover(&e, len(resp.KVs) == 0))
	}
	for _, id := range work.dropped {
		if err := k.host.RemoveTenant(ctx, id); err != nil &&
			!errors.Is(err, kv.ErrTenantNotFound) {
			failed = err
			continue
		}
		changes = append(changes, forgetShard(id))
	}
	if len(changes) == 0 {
		return failed
	}
	return errors.Join(failed, k.change(AsNode(ctx), All(changes...), nil))
}

func forgetShard(id kv.ShardID) Change {
	return func(t Tables) (Tables, error) {
		i := slices.Index(t.Dropped, id)
		if i < 0 {
			return t, errUnchanged
		}
		t.Dropped = slices.Delete(slices.Clone(t.Dropped), i, i+1)
		t.Revision++
		return t, nil
	}
}

// unsettled has handovers and deletions of shards that are under way.
type unsettled struct {
	handovers []Tenant
	dropped   []kv.ShardID
}

// unsettled returns what was under way in earlier tables already, and what has begun since.
func (t *Tables) unsettled(before *Tables) (old, begun unsettled) {
	for _, e := range t.Tenants {
		if !e.inHandover() {
			continue
		}
		if was, _ := before.Tenant(e.Name); was.Handover == e.Handover && was.Shard == e.Shard {
			old.handovers = append(old.handovers, e)
		} else {
			begun.handovers = append(begun.handovers, e)
		}
	}
	for _, id := range t.Dropped {
		if slices.Contains(before.Dropped, id) {
			old.dropped = append(old.dropped, id)
		} else {
			begun.dropped = append(begun.dropped, id)
		}
	}
	return old, begun
}

// settleAbandoned finishes what has been under way for ViewTTL, since its node may have died. By
// then no node has an older view. It runs until ctx ends.
func (k *Keeper) settleAbandoned(ctx context.Context) {
	for {
		before := k.known.Load()
		select {
		case <-time.After(ViewTTL):
		case <-ctx.Done():
			return
		}
		if v := k.known.Load(); before != nil && v.isFresh() {
			old, _ := v.tables.unsettled(&before.tables)
			if err := k.settle(ctx, old); err != nil {
				k.log.Debug("tenants not settled", "err", err)
			}
		}
	}
}

// checkNewShards refuses tables that give a tenant a shard whose deletion has been ordered.
func (k *Keeper) checkNewShards(ctx context.Context, before, after *Tables) error {
	for _, e := range after.Tenants {
		if old := before.named(e.Name); k.host == nil || old != nil && old.Shard == e.Shard {
			continue
		}
		shards, err := k.host.TenantShards(ctx, false)
		if err != nil {
			return err
		}
		isIt := func(s kv.TenantShard) bool { return s.ID == e.Shard }
		if !slices.ContainsFunc(shards, isIt) || slices.Contains(before.Dropped, e.Shard) {
			return kv.Because(kv.ErrConflict, "another command has changed the tenant %q", e.Name)
		}
	}
	return nil
}

const (
	// viewTopic asks a node whether it has a version of the tables, and makes it poll if not.
	viewTopic = "users"
	askPause  = 10 * time.Millisecond
)

func (k *Keeper) answerView(query []byte) []byte {
	version, _ := binary.Uvarint(query)
	if v := k.known.Load(); v != nil && v.version >= version {
		return []byte{1}
	}
	select {
	case k.pollNow <- struct{}{}:
	default:
	}
	return nil
}

// allKnow reports whether all nodes confirm a version of the tables before a deadline.
func (k *Keeper) allKnow(ctx context.Context, version uint64, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if ctx.Err() != nil || k.host.RefreshMap(ctx) != nil { // a node may have just joined
		return false
	}
	lacks := func(a meter.Answer) bool { return len(a.Data) == 0 }
	query := binary.AppendUvarint(nil, version)
	for pause := askPause; slices.ContainsFunc(k.host.AskAll(ctx, viewTopic, query), lacks); {
		select {
		case <-time.After(pause):
			pause += askPause
		case <-ctx.Done():
			return false
		}
	}
	return true
}
