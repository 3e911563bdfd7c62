package replica

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3/raftpb"
)

// entryWaits has the requests that are answered once their log entry is applied.
type entryWaits struct {
	*group
	waiting []entryWait
}

// entryWait is one of these requests. seq identifies its entry within the term.
type entryWait struct {
	from  Origin
	since wire.Instant
	seq   uint64
	// resp is set when the entry is applied.
	resp *wire.Response
}

// propose proposes a request's entry, which encode encodes with its seq.
func (w *entryWaits) propose(
	now wire.Instant, from Origin, encode func(seq uint64) []byte, out *Output,
) {
	seq := w.nextSeq()
	if !w.proposeEntry(encode(seq)) {
		w.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
		return
	}
	w.waiting = append(w.waiting, entryWait{from: from, since: now, seq: seq})
}

// respond sets the response to an applied entry's request, if that waits here.
func (w *entryWaits) respond(e *raftpb.Entry, seq uint64, resp *wire.Response) {
	if !w.role.leader || e.GetTerm() != w.role.term {
		return
	}
	for i := range w.waiting {
		if w.waiting[i].seq == seq {
			w.waiting[i].resp = resp
		}
	}
}

// committed answers the requests whose entry is applied.
func (w *entryWaits) committed(_ wire.Instant, out *Output) {
	w.filter(func(r *entryWait) bool {
		if r.resp != nil {
			w.answer(r.from, r.resp, out)
		}
		return r.resp == nil
	})
}

// tick refuses the requests that have waited for too long. Their entries may still be
// applied.
func (w *entryWaits) tick(now wire.Instant, out *Output) {
	w.filter(func(r *entryWait) bool {
		late := w.timedOut(now, r.since)
		if late {
			w.fail(r.from, kv.ErrUncertain, out)
		}
		return !late
	})
}

func (w *entryWaits) pending() bool { return len(w.waiting) > 0 }

// stepDown answers at the end of a term that the outcome is uncertain.
func (w *entryWaits) stepDown(out *Output) {
	w.filter(func(r *entryWait) bool {
		w.fail(r.from, kv.ErrUncertain, out)
		return false
	})
}

// filter keeps the requests for which waits is true.
func (w *entryWaits) filter(waits func(*entryWait) bool) {
	list := w.waiting
	w.waiting = nil
	for i := range list {
		if waits(&list[i]) {
			w.waiting = append(w.waiting, list[i])
		}
	}
}
