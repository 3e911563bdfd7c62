package replica

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// clearPuts has the puts of this leader into a range that is being cleared:
//
//	put ──> wanted ──> deletion of its key ──applied──> admitted ──applied──> rangeClear.put
type clearPuts struct {
	// wanted are the keys to delete next, and sent also has those whose deletions are
	// proposed.
	wanted [][]byte
	sent   *mvcc.KeySet
	// wait means that a put waits for the deletion of its key.
	wait bool
	// admitted counts the put keys that need not wait any more.
	admitted int
}

// clearPutsMax bounds the keys that are put into a range while it is cleared: reads of
// the range look up each of them. Further puts wait until the range is cleared.
const clearPutsMax = 10_000

// admits reports whether a transaction may put keys into a range that is being cleared,
// because their old versions are deleted. If not, they are deleted next.
func (cs *clearings) admits(h *txnLocks, req *kv.TxnRequest) bool {
	c, keys := h.clear, h.clear.keys()
	for _, later := range c.ranges[1:] {
		for range mvcc.PutsIn(req, later.Range) {
			return false
		}
	}
	puts := &c.ahead.puts
	admitted, new := true, 0
	for key := range mvcc.PutsIn(req, keys) {
		if c.put.Has(key) {
			continue
		}
		new++
		if puts.admitted+new > clearPutsMax {
			return false
		}
		part, err := mvcc.ReadClearOf(cs.cfg.Engine, h.left(), [][]byte{key})
		if err != nil {
			cs.broken(cs.state.applied.Index, "transaction %v: %v", h.txn, err)
		}
		if len(part.Writes) > 0 {
			admitted, puts.wait = false, true
			puts.want(key)
		}
	}
	if admitted {
		puts.admitted += new
	}
	return admitted
}

// want queues the early deletion of a key, unless that is proposed already.
func (p *clearPuts) want(key []byte) {
	if p.sent == nil {
		p.sent = new(mvcc.KeySet)
	}
	if !p.sent.Has(key) {
		p.sent.Add(key)
		p.wanted = append(p.wanted, key)
	}
}

// proposeWanted proposes to delete the keys for which puts wait, and reports whether
// there were any. Keys before the next part are in proposed parts already.
func (cs *clearings) proposeWanted(h *txnLocks) bool {
	ahead := &h.clear.ahead
	n := min(len(ahead.puts.wanted), cs.partKeysMax())
	if n == 0 {
		return false
	}
	left := h.left()
	var keys [][]byte
	for _, key := range ahead.puts.wanted[:n] {
		if left.Keys.Contains(key) {
			keys = append(keys, key)
		}
	}
	part, err := mvcc.ReadClearOf(cs.cfg.Engine, left, keys)
	if err != nil {
		cs.broken(cs.state.applied.Index, "transaction %v: %v", h.txn, err)
	}
	data := mvcc.AppendPart(appendTxn([]byte{kindClearPut}, h.txn), &part)
	if len(part.Writes) == 0 || cs.proposePart(ahead, data, len(part.Writes)) {
		ahead.puts.wanted = ahead.puts.wanted[n:]
	}
	return true
}

// applyWanted deletes keys ahead of their part.
func (cs *clearings) applyWanted(b engine.Batch, _ *raftpb.Entry, body []byte) error {
	in := recordReader{rest: body}
	txn := in.txn()
	rest := in.rest
	in.rest = nil
	if err := in.end("clear for puts"); err != nil {
		return err
	}
	part, err := mvcc.DecodePart(rest)
	if err != nil {
		return err
	}
	h, err := cs.applyPart(b, txn, part)
	if err != nil {
		return fmt.Errorf("keys that are put again: %w", err)
	}
	if !cs.role.serving {
		h.clear.rewind()
	}
	return cs.keep(b, h)
}

// notePut records writes in the ranges that are being cleared.
func (l *locks) notePut(writes []mvcc.Write) {
	for _, h := range l.order {
		if h.clear == nil {
			continue
		}
		for i := range writes {
			if key := writes[i].Key; h.clear.keys().Contains(key) {
				h.clear.put.Add(key)
			}
		}
	}
}
