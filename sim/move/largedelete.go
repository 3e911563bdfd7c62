package move

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
)

// deleteMany deletes more keys in one revision than the follower puts into one entry. The follower
// must replay that from the watch that it has.
func (w *world) deleteMany(c *cluster) {
	const keys, batchKeys = 5 * cost.SliceSeeks, 100
	write := func(ops ...kv.Op) {
		c.source.eventually("a write", func(p *process) error {
			return errOf(p.Txn(w.ctx, kv.TxnRequest{Success: ops}))
		})
	}
	for batch := range keys / batchKeys {
		puts := make([]kv.Op, batchKeys)
		for i := range puts {
			puts[i].Put = &kv.PutRequest{Key: fmt.Appendf(nil, "many/%d/%d", batch, i)}
		}
		write(puts...)
	}
	c.readAll()
	c.trouble.watches = 0
	write(kv.Op{Delete: &kv.DeleteRequest{Range: kv.PrefixRange([]byte("many/"))}})
	if c.readAll(); c.trouble.watches > 0 {
		w.failf("a delete has cost the source %d new watches", c.trouble.watches)
	}
}
