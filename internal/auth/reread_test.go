package auth

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// oddReplica has other users in its own replica than the leader of the system shard.
type oddReplica struct {
	kv.RecordStore
	version uint64
}

func (o oddReplica) LocalRecord(name kv.RecordName) (kv.Record, bool) {
	return kv.Record{Version: o.version, Data: []byte(`{"revision":9}`)}, name == kv.RecordAuth
}

func (oddReplica) Record(_ context.Context, name kv.RecordName, _ uint64) (r kv.Record, _ error) {
	if name == kv.RecordAuth {
		r = kv.Record{Version: 5, Data: []byte(`{"revision":2}`)}
	}
	return r, nil
}

func TestUsersOfOddReplicaAreReplaced(t *testing.T) {
	for _, version := range []uint64{5, 6} {
		synctest.Test(t, func(t *testing.T) {
			k := NewKeeper(oddReplica{version: version}, slog.New(slog.DiscardHandler), Policy{})
			defer k.Close()
			before := k.KnownRevision()
			if time.Sleep(rereadInterval + time.Second); before != 9 || k.KnownRevision() != 2 {
				t.Errorf("version %d: revision %d, then %d", version, before, k.KnownRevision())
			}
		})
	}
}
