package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestBytesOfTheQueueRefuseOnlyLongTxns(t *testing.T) {
	p := newPartsTest(t)
	p.replica.cfg.Bounds.QueueBytesMax = kv.ShortRequestBytes
	long := putAll("long")
	long.Success[0].Put.Value = make([]byte, kv.ShortRequestBytes)
	p.replica.PauseWrites(true, &p.out)
	requests := []wire.Request{
		{Txn: long},
		{Txn: long},
		{Txn: putAll("short")},
		{Range: &wire.RangeAt{RangeRequest: kv.RangeRequest{Range: manyKeys}}},
	}
	for id, req := range requests {
		p.submit(uint64(id+1), req)
	}
	p.replica.PauseWrites(false, &p.out)
	p.finish()
	for id, want := range []wire.Code{
		wire.CodeOK, wire.CodeOf(kv.ErrTooManyRequests), wire.CodeOK, wire.CodeOK,
	} {
		if resp := p.answer(uint64(id + 1)); resp == nil || resp.Code != want {
			t.Errorf("request %d gets %+v, want code %v", id+1, resp, want)
		}
	}
}
