package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// While bulk transactions have no room they are refused without an effect, and all others run.
func TestOnlyBulkTxnsWaitTheirTurn(t *testing.T) {
	c := newTestCluster(t, 1, 2, DurabilityMemory)
	c.awaitReady(0)
	n := c.nodes[0]
	n.limiters.bulk = admission.NewBulk(time.Hour)
	end := n.limiters.bulk.Wait(t.Context(), admission.BulkBounds.Max, 0)
	put := func(key []byte) kv.Op { return kv.Op{Put: &kv.PutRequest{Key: key}} }
	get := func(key []byte) kv.Op {
		return kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange(key)}}
	}
	txn := func(op func([]byte) kv.Op, count int, last []byte) kv.TxnRequest {
		req := kv.TxnRequest{Success: []kv.Op{op(last)}}
		for i := 1; i < count; i++ {
			req.Success = append(req.Success, op(fmt.Appendf(nil, "%s%d", lowKey, i)))
		}
		return req
	}

	bulk := kv.TxnRequest{Success: []kv.Op{{Txn: new(txn(put, shortTxnOps, highKey))}}}
	brief, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := n.Txn(brief, bulk); !errors.Is(err, kv.ErrTooManyRequests) {
		t.Errorf("without room: %v", err)
	}
	if r, err := n.Range(t.Context(), *get(highKey).Range); err != nil || len(r.KVs) != 0 {
		t.Errorf("after the refusal: %v, %v", r.KVs, err)
	}
	for name, req := range map[string]kv.TxnRequest{
		"short":        txn(put, shortTxnOps, highKey),
		"in one shard": txn(put, 100, lowKey),
		"reads only":   txn(get, 100, highKey),
	} {
		if _, err := n.Txn(t.Context(), req); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}

	end(true)
	if _, err := n.Txn(t.Context(), bulk); err != nil {
		t.Errorf("with room: %v", err)
	}
	if s, _ := n.limiters.bulk.Stats(); s.Live != 0 || s.Refused != 1 {
		t.Errorf("at the end: %+v", s)
	}
}
