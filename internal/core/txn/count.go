package txn

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// A range with a limit may ask for the number of all its keys. The shards then return only
// the first keys, and count the others. The evaluation counts the keys that it was given, with
// the transaction's own writes: a put always reads its key. The others are added afterwards.

// unseenKeys records how many keys each counted range has beside those that were found.
type unseenKeys map[*kv.RangeRequest]int64

// countUnseen takes the keys that were found, in their order.
func (t *Try) countUnseen(found []kv.KeyValue) unseenKeys {
	if len(t.counted) == 0 {
		return nil
	}
	unseen := unseenKeys{}
	for _, c := range t.counted {
		n := int64(0)
		for _, at := range c.places {
			n += at.part.prepared.MultiRead.Results[at.read].Range.Count -
				keysIn(found, at.part.prepare.MultiRead.Reads[at.read].Range)
		}
		unseen[c.req] = n
	}
	return unseen
}

// keysIn counts the pairs in a range. They are in the order of their keys.
func keysIn(pairs []kv.KeyValue, r kv.Range) int64 {
	below := func(key []byte) int {
		i, _ := slices.BinarySearchFunc(pairs, key, func(p kv.KeyValue, key []byte) int {
			return bytes.Compare(p.Key, key)
		})
		return i
	}
	end := len(pairs)
	if r.End != nil {
		end = below(r.End)
	}
	return int64(max(end-below(r.Start), 0))
}

// add completes the counts in the response to a transaction.
func (unseen unseenKeys) add(req *kv.TxnRequest, resp *kv.TxnResponse) {
	ops := req.Failure
	if resp.Succeeded {
		ops = req.Success
	}
	for i, op := range ops {
		switch result := &resp.Results[i]; {
		case op.Range != nil:
			result.Range.Count += unseen[op.Range]
		case op.Txn != nil:
			unseen.add(op.Txn, result.Txn)
		}
	}
}
