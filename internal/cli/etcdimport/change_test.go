package etcdimport

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestChangeHasTheLastEventOfAKey(t *testing.T) {
	key := kv.KeyValue{Key: []byte("a"), ModRevision: 2}
	ops := new(part).changesOf([]kv.Event{{KV: key, Deleted: true}, {KV: key}})[0].ops
	if len(ops) != 1 || ops[0].Put == nil {
		t.Errorf("got %+v, want only the put", ops)
	}
}
