package ctl

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestDeletionGivesUp: a permanent error ends a deletion, which reports how many keys
// it has deleted.
func TestDeletionGivesUp(t *testing.T) {
	store := refusingStore{kvfake.New()}
	putKey(t, store.Store, "k")
	var notes bytes.Buffer
	d := &delCommand{Remote: &Remote{timeout: time.Minute}}
	_, err := d.inParts(t.Context(), store, kv.Range{}, &notes, kv.ErrTooLarge)
	if err == nil || !strings.Contains(notes.String(), "deleted 0 in 0 parts") {
		t.Errorf("error %v, notes:\n%s", err, &notes)
	}
}

// refusingStore refuses all transactions.
type refusingStore struct{ *kvfake.Store }

func (refusingStore) Txn(context.Context, kv.TxnRequest) (kv.TxnResponse, error) {
	return kv.TxnResponse{}, kv.ErrInvalid
}

func putKey(t *testing.T, store kv.Store, key string) {
	t.Helper()
	put := kv.PutRequest{Key: []byte(key), Value: []byte("v")}
	if _, err := kv.Put(t.Context(), store, put); err != nil {
		t.Fatal(err)
	}
}
