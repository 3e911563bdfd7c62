package replica

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"go.etcd.io/raft/v3/raftpb"
)

// propose proposes all transactions with a revision, in one message to Raft. Read-only
// transactions are answered once all writes that they saw are applied.
func (q *queue) propose(now wire.Instant, out *Output) {
	ready := 0
	for ready < len(q.evaluated) && q.evaluated[ready].rev != 0 {
		ready++
	}
	batch := q.evaluated[:ready]
	entries := q.entries(batch)
	if len(entries) > 0 && !q.proposeEntries(entries) {
		q.drop(wire.CodeRetry, out)
		return
	}
	q.evaluated = q.evaluated[ready:]
	for _, it := range batch {
		it.eval.SetRevision(it.rev)
		if !it.writes() {
			q.finishReadOnly(now, it, out)
			continue
		}
		q.proposals.add(it)
	}
	clear(batch)
}

// entries encodes the effects of transactions, in as few entries as their size allows.
func (q *queue) entries(batch []*pendingTxn) []*raftpb.Entry {
	var list []*raftpb.Entry
	var buf []byte
	for i, it := range batch {
		if !it.writes() {
			continue
		}
		if len(buf) == 0 {
			buf = append(make([]byte, 0, q.entrySize(batch[i:])), kindEffects)
			it.firstInEntry = true
		}
		buf = appendEffect(buf, effect{seq: it.seq, rev: it.rev, writes: it.eval.Writes})
		if len(buf) >= q.cfg.Bounds.EntryBytesMax {
			list, buf = append(list, &raftpb.Entry{Data: buf}), nil
		}
	}
	if len(buf) > 0 {
		list = append(list, &raftpb.Entry{Data: buf})
	}
	return list
}

// entrySize returns the approximate size of the first entry for a batch.
func (q *queue) entrySize(batch []*pendingTxn) int {
	const fixed = 24 // bytes of an effect besides its writes
	size := 1
	for _, it := range batch {
		if !it.writes() {
			continue
		}
		if size += it.effect + fixed; size >= q.cfg.Bounds.EntryBytesMax {
			break
		}
	}
	return size
}

// finishReadOnly turns a transaction without writes into a read with a known result. It
// waits for the writes in flight that it saw.
func (q *queue) finishReadOnly(now wire.Instant, it *pendingTxn, out *Output) {
	q.release(it)
	rd := &read{
		seq: it.seq, origin: it.origin, since: it.since, at: it.rev,
		result: &wire.Response{Txn: &it.eval.Response},
	}
	if it.refused != nil {
		rd.result = &wire.Response{Code: wire.CodeOf(it.refused), Text: it.refused.Error()}
	}
	if n := len(q.proposals.inflight); n > 0 {
		rd.wait = q.proposals.inflight[n-1].seq
		q.reads.needWrites = append(q.reads.needWrites, rd)
		return
	}
	q.reads.carryOut(now, rd, out)
}
