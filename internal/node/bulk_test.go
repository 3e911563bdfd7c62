package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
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
	n.limiters.node.requests.Add(nodeRequestsMax) // its turn must end though the node refuses it
	if _, err := n.Txn(t.Context(), bulk); !errors.Is(err, kv.ErrTooManyRequests) {
		t.Errorf("on a full node: %v", err)
	}
	n.limiters.node.requests.Add(-nodeRequestsMax)
	if _, err := n.Txn(t.Context(), bulk); err != nil {
		t.Errorf("with room: %v", err)
	}
	if s, _ := n.limiters.bulk.Stats(); s.Live != 0 || s.Refused != 1 {
		t.Errorf("at the end: %+v", s)
	}
}

// A transaction goes on when its caller gives up. If the next one got its turn then, clients that
// give up would lift the limit.
func TestAbandonedBulkTxnKeepsItsTurn(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 1, Cluster{Shards: 2}, Config{Durability: DurabilityMemory, Workers: 1})
	c.awaitReady(0)
	n := c.nodes[0]
	n.limiters.bulk = admission.NewBulk(time.Hour)
	req := kv.TxnRequest{Success: []kv.Op{{Put: &kv.PutRequest{Key: highKey}}}}
	for i := range shortTxnOps {
		put := &kv.PutRequest{Key: fmt.Appendf(nil, "%s%d", lowKey, i)}
		req.Success = append(req.Success, kv.Op{Put: put})
	}

	thread, held, resume := n.threads.get()[0], make(chan struct{}), make(chan struct{})
	go thread.call(t.Context(), func(wire.Instant, *worker.Worker) { close(held); <-resume })
	<-held
	ctx, giveUp := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { _, err := n.Txn(ctx, req); ended <- err }()
	c.await("the thread to have it", func() error {
		thread.mu.Lock()
		defer thread.mu.Unlock()
		for _, w := range thread.waiting {
			if w.slot.writeBytes == req.Size() {
				return nil
			}
		}
		return errors.New("it has not")
	})
	giveUp()
	err := <-ended
	if s, _ := n.limiters.bulk.Stats(); !errors.Is(err, kv.ErrUncertain) || s.Live == 0 {
		t.Errorf("after the caller has left: %v, %+v", err, s)
	}
	close(resume)
	c.await("its turn to end", func() error {
		if s, _ := n.limiters.bulk.Stats(); s.Live != 0 {
			return fmt.Errorf("%d keys are in progress", s.Live)
		}
		return nil
	})
}
