package online_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/auth/fakehost"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// dyingHost is a node that dies after so many writes of the record, before it gets the answer.
type dyingHost struct {
	*fakehost.Host
	writes atomic.Int32
}

func (h *dyingHost) ReplaceRecord(
	ctx context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	if h.writes.Add(-1) >= 0 {
		_, _ = h.Host.ReplaceRecord(ctx, name, version, data)
	}
	return 0, kv.ErrStopped
}

func TestNodeDiesDuringRestore(t *testing.T) {
	for writes := range int32(2) {
		synctest.Test(t, func(t *testing.T) { dieDuringRestore(t, writes) })
	}
}

func dieDuringRestore(t *testing.T, writes int32) {
	ctx, log := auth.AsNode(t.Context()), slog.New(slog.DiscardHandler)
	host := &dyingHost{Host: &fakehost.Host{Store: kvfake.New()}}
	host.writes.Store(writes)
	survivor := auth.NewKeeper(host.Host, log, auth.Policy{})
	defer survivor.Close()
	enableErr := survivor.Change(ctx, auth.All(
		auth.AddUser("root", nil), auth.GrantRole("root", auth.Root), auth.Enable([]byte("key"))))
	n := auth.NewTenant{Name: "a", Prepare: func(context.Context, kv.ShardID) error { return nil }}
	old, err := survivor.CreateTenant(ctx, n)
	if err = errors.Join(enableErr, err); err != nil {
		t.Fatal(err)
	}
	dying, began := auth.NewKeeper(host, log, auth.Policy{}), time.Now()
	err = dying.RestoreTenant(ctx, n, old.Shard)
	if dying.Close(); err == nil {
		t.Fatal("the node has not died")
	}

	_, _, _ = survivor.State(ctx) // it reads the record
	now, err := survivor.TenantOf(auth.NewContext(t.Context(), auth.Credentials{CommonName: "a"}))
	isNew, waited := now.Shard != old.Shard, time.Since(began) >= auth.ViewTTL
	if err != nil || isNew != (writes > 0) || waited != isNew {
		t.Fatalf("%d writes: shard %v after %v, %v", writes, now.Shard, time.Since(began), err)
	}
	err = survivor.RestoreTenant(ctx, n, now.Shard)
	if shards, _ := host.TenantShards(ctx, false); err != nil || len(shards) != 1 {
		t.Errorf("%d writes: a second attempt leaves %v, %v", writes, shards, err)
	}
}
