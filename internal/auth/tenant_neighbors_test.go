package auth_test

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// eventfulWriter calls during in each transaction.
type eventfulWriter struct {
	auth.Front
	during func()
}

func (w eventfulWriter) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	w.during()
	return w.Front.Txn(ctx, req)
}

// TestPutBesideNewTenant: the change costs a put of other keys no read of the system shard.
func TestPutBesideNewTenant(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		guard := auth.NewGuard(eventfulWriter{h.host, func() {
			h.change(userOf("a", "/a/"))
			h.mortal.cutOff.Store(true)
		}}, h.here.Keeper)
		_, err := kv.Put(h.by("root"), guard, kv.PutRequest{Key: []byte("/b/1")})
		h.is(err, nil)
	})
}

func TestWatchOfTenantThatNodeHasYetToHearOf(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		<-time.After(time.Millisecond) // so that no poll is due
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
		ctx := auth.NewContext(h.t.Context(), auth.Credentials{CommonName: "root", Tenant: "t"})
		ctx, err := h.there.ForWatch(ctx, kv.Range{})
		if got := auth.BoundShard(ctx); err != nil || got != kv.FirstTenant {
			h.t.Errorf("the watch is in shard %v: %v", got, err)
		}
	})
}

// TestNewUserAtCutOffNode: etcd's client gives up a watch that is refused, but not after a timeout.
func TestNewUserAtCutOffNode(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.mortal.cutOff.Store(true)
		h.is(h.create(h.there, auth.NewTenant{Name: "t"}), nil)
		_, err := h.here.Range(h.by("t"), kv.RangeRequest{})
		h.is(err, kv.ErrNoLeader)
	})
}

// crowdedNode has a tenant in its status.
type crowdedNode struct{ auth.Front }

func (crowdedNode) Status(context.Context) (kv.Status, error) {
	return kv.Status{
		Shards: []kv.ShardStatus{{ID: kv.FirstTenant}}, Tenants: kv.TenantsStatus{Count: 1},
	}, nil
}

func TestStatusHidesTenantsFromLimitedUsers(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		guard := auth.NewGuard(crowdedNode{h.host}, h.there.Keeper)
		for want, user := range []string{"alice", "root"} {
			st, err := guard.Status(h.by(user))
			if err != nil || len(st.Shards) != want || st.Tenants.Count != want {
				h.t.Errorf("%s sees %d shards and %v: %v", user, len(st.Shards), st.Tenants, err)
			}
		}
	})
}

func TestOwnTenantIsDescribedAlone(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.change(userOf("a", "/a/"), userOf("b", "/b/"))
		if _, shards, err := h.there.Tenants(h.by("b"), "b"); err != nil || len(shards) != 1 {
			h.t.Errorf("%d shards were asked: %v", len(shards), err)
		}
	})
}

// slowRecords counts its writes, each of which takes 100 ms.
type slowRecords struct {
	kv.RecordStore
	writes atomic.Int64
}

func (s *slowRecords) ReplaceRecord(
	ctx context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	s.writes.Add(1)
	<-time.After(100 * time.Millisecond)
	return s.RecordStore.ReplaceRecord(ctx, name, version, data)
}

func TestConcurrentChangesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const changes = 40
		records := &slowRecords{RecordStore: kvfake.New()}
		k := auth.NewKeeper(records, slog.New(slog.DiscardHandler), auth.Policy{})
		defer k.Close()
		var all sync.WaitGroup
		for i := range changes {
			all.Go(func() {
				if err := k.Change(t.Context(), auth.AddRole(strconv.Itoa(i))); err != nil {
					t.Error(err)
				}
			})
		}
		if all.Wait(); records.writes.Load() > 2*changes {
			t.Errorf("%d changes took %d writes", changes, records.writes.Load())
		}
	})
}
