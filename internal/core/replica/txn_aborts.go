package replica

import "github.com/miruvor/miruvor/internal/core/wire"

// lastAborts has the abort with the highest ID of each series of tries. It stands for the lower
// ones, which may be forgotten.
//
// An aborted try must never take locks in its primary shard again, since it would commit without
// the shards that have released theirs. No time is long enough to rule that out: its coordinator
// may be paused, with its clock.
type lastAborts map[series]*outcome

// series is the IDs of a node that differ only in the last seriesBits. A worker counts up from a
// random ID, so a series belongs to one worker and one start of it.
type series wire.TxnID

const seriesBits = 24

func seriesOf(id wire.TxnID) series { return series{Node: id.Node, Seq: id.Seq >> seriesBits} }

// covers reports whether a try may have been aborted.
func (l lastAborts) covers(id wire.TxnID) bool {
	last := l[seriesOf(id)]
	return last != nil && id.Seq <= last.txn.Seq
}

// exchange keeps an outcome if it is the highest abort of its series. It returns the one that
// need not be kept, or nil.
func (l lastAborts) exchange(o *outcome) (spare *outcome) {
	if o.state != wire.OutcomeAborted || l.covers(o.txn) {
		return o
	}
	s := seriesOf(o.txn)
	spare, l[s] = l[s], o
	return spare
}

// remove removes an outcome if it is among them.
func (l lastAborts) remove(o *outcome) {
	if s := seriesOf(o.txn); l[s] == o {
		delete(l, s)
	}
}
