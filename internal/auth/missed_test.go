package auth_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// TestMissedEnableIsLearnedFromPeers has a node that reaches another, but not the system shard.
func TestMissedEnableIsLearnedFromPeers(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		read := func(ctx context.Context) error {
			_, err := h.here.Range(ctx, kv.RangeRequest{Serializable: true})
			return err
		}
		h.is(h.here.Change(h.by("root"), auth.Disable), nil)
		<-time.After(auth.ViewTTL)
		h.mortal.cutOff.Store(true)
		<-time.After(2 * auth.ViewTTL)
		h.is(read(h.t.Context()), nil)

		h.is(h.there.Change(h.t.Context(), auth.Enable([]byte("key"))), nil)
		h.is(read(h.t.Context()), kv.ErrUnauthenticated)
		h.is(read(h.by("root")), nil)

		h.mortal.cutOff.Store(false)
		_, err := kv.Put(h.by("root"), h.here, kv.PutRequest{Key: []byte("k")})
		h.is(err, nil)
	})
}

// laggingHost has a replica of the system shard without any users, and reaches no peer. The users
// in its note are damaged.
type laggingHost struct{ *mortalHost }

func (laggingHost) LocalRecord(kv.RecordName) (kv.Record, bool) { return kv.Record{}, true }

func (laggingHost) NotedUsers() kv.Record { return kv.Record{} }

func (laggingHost) AskAll(context.Context, string, []byte) []meter.Answer { return nil }

func TestRestartRemembersEnable(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.mortal.cutOff.Store(true)
		k := auth.NewKeeper(laggingHost{h.mortal}, slog.New(slog.DiscardHandler), auth.Policy{})
		defer k.Close()
		ctx, cancel := context.WithTimeout(h.t.Context(), time.Second)
		defer cancel()
		_, err := auth.NewGuard(h.host, k).Range(ctx, kv.RangeRequest{Serializable: true})
		h.is(err, kv.ErrNoLeader)
	})
}
