package replica

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestSpareDepositsMakeRoom(t *testing.T) {
	const bytesMax = 10
	d := deposits{group: &group{cfg: Config{Shard: 1, Bounds: Bounds{QueueBytesMax: bytesMax}}}}
	spare, needed, next := wire.TxnID{Seq: 1}, wire.TxnID{Seq: 2}, wire.TxnID{Seq: 3}
	submit := func(id wire.TxnID) wire.Code {
		var out Output
		value := wire.Value{ID: id, Key: []byte("k"), Data: make([]byte, bytesMax)}
		req := &wire.Deposit{Values: []wire.Value{value}, Timeout: time.Minute}
		d.submit(0, Origin{ID: 1}, req, &out)
		return out.Answers[0].Response.Code
	}
	submit(spare)
	d.spend([]wire.TxnID{spare}, 1, nil)
	if code := submit(needed); code != 0 || len(d.byID) != 1 {
		t.Errorf("beside a spare value: code %v, and %d are kept", code, len(d.byID))
	}
	if code := submit(next); code != wire.CodeOf(kv.ErrTooManyRequests) || d.bytes != bytesMax {
		t.Errorf("beside a value that is needed: code %v, and %d bytes are kept", code, d.bytes)
	}
}
