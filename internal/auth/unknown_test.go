package auth_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// silentRecords are those of a node that waits for others to start.
type silentRecords struct{ *kvfake.Store }

func (silentRecords) LocalRecord(kv.RecordName) (kv.Record, bool) { return kv.Record{}, false }

func (silentRecords) Record(
	ctx context.Context, _ kv.RecordName, _ uint64,
) (kv.Record, error) {
	<-ctx.Done()
	return kv.Record{}, kv.Because(kv.ErrNotReady, "waiting for n2")
}

// TestUnknownUsers: requests that wait for the users and roles in vain tell why they did.
func TestUnknownUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := kvfake.New()
		keeper := auth.NewKeeper(silentRecords{store}, slog.New(slog.DiscardHandler), auth.Policy{})
		defer keeper.Close()
		guard := auth.NewGuard(store, keeper)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		answers := make(chan error)
		const requests = 8
		for range requests {
			go func() {
				_, err := guard.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
				answers <- err
			}()
		}
		for range requests {
			if err := <-answers; !errors.Is(err, kv.ErrNotReady) {
				t.Errorf("%v, want %v", err, kv.ErrNotReady)
			}
		}
	})
}

// lateRecords is a system shard without a copy on this node.
type lateRecords struct{ remoteRecords }

func (*lateRecords) LocalRecord(kv.RecordName) (kv.Record, bool) { return kv.Record{}, false }

// TestShardsAreToldAtOnce: a status has the shards as soon as the users can be read, also
// between two regular looks at them.
func TestShardsAreToldAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := kvfake.New()
		records := &lateRecords{remoteRecords{Store: store}}
		records.cut.Store(true)
		keeper := auth.NewKeeper(records, slog.New(slog.DiscardHandler), auth.Policy{})
		defer keeper.Close()
		guard := auth.NewGuard(store, keeper)
		synctest.Wait()
		for _, cut := range []bool{true, false} {
			records.cut.Store(cut)
			if st, err := guard.Status(t.Context()); err != nil || (len(st.Shards) == 0) != cut {
				t.Errorf("cut off: %v; shards %v, error %v", cut, st.Shards, err)
			}
		}
	})
}
