package watch

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// longHistory is a hub whose shard has written historyKeys keys in turn, and which reads its
// history in parts, as a replica does.
type longHistory struct {
	*bench
	t    *testing.T
	keys [][]byte
	// walked counts the entries of the history that were read, and sent the events among them.
	walked, sent int
	// scanned counts the events that were sent to scans.
	scanned int
	// got counts the events of each watch, and last has the revision of the last one.
	got  map[kv.WatchID]int
	last map[kv.WatchID]kv.Revision
}

const (
	historyKeys, historyVersions = 200, 500
	historyEntries               = historyKeys * historyVersions
	partEntries                  = 1000
)

func newLongHistory(t *testing.T) *longHistory {
	l := &longHistory{
		bench: newBench(t, 0, nil), t: t,
		got: map[kv.WatchID]int{}, last: map[kv.WatchID]kv.Revision{},
	}
	for i := range historyKeys {
		l.keys = append(l.keys, fmt.Appendf(nil, "k%03d", i))
	}
	l.rev += historyEntries
	l.hub.Open(1)
	return l
}

// watchKeys watches every fourth key from the beginning, and returns the number of watches.
func (l *longHistory) watchKeys() (watches kv.WatchID) {
	for i := 0; i < historyKeys; i += 4 {
		watches++
		l.hub.Add(l.now, 1, watches, kv.WatchRequest{Range: kv.PointRange(l.keys[i]), From: 2})
	}
	return watches
}

func (l *longHistory) answer(req *wire.Request) {
	resp := &wire.Response{ID: req.ID}
	switch poll := req.PollEvents; {
	case poll == nil:
		resp.Oracle = &wire.OracleResponse{Base: l.rev + 1}
	case poll.After < l.rev:
		resp.EventBatch = l.read(poll)
	default:
		return
	}
	l.hub.Receive(l.now, 1, resp)
}

func (l *longHistory) read(poll *wire.PollEvents) *wire.EventBatch {
	batch := &wire.EventBatch{UpTo: min(poll.After+partEntries, l.rev)}
	for rev := poll.After + 1; rev <= batch.UpTo; rev++ {
		var e wire.ShardEvent
		e.KV = kv.KeyValue{Key: l.keys[rev%historyKeys], ModRevision: rev}
		if poll.Keys.Contains(e.KV.Key) && (poll.Needed == nil || poll.Needed.Contains(e.KV.Key)) {
			batch.Events = append(batch.Events, e)
		}
		l.walked++
	}
	if l.sent += len(batch.Events); poll.Needed != nil {
		l.scanned += len(batch.Events)
	}
	return batch
}

// run goes on until all watches have caught up. A slow client reads only if the hub has to wait.
func (l *longHistory) run(slow bool) {
	for queued, idle := 0, false; !idle || queued > 0; {
		if idle || !slow {
			l.hub.Consumed(l.now, 1, queued)
			queued = 0
		}
		eff := l.hub.Process(l.now)
		for _, d := range eff.Deliveries {
			queued += d.Bytes
			l.take(&d.Response)
		}
		for _, s := range eff.Sends {
			l.answer(s.Request)
		}
		idle = len(eff.Sends)+len(eff.Deliveries) == 0
	}
}

func (l *longHistory) take(resp *kv.WatchResponse) {
	for _, e := range resp.Events {
		if e.KV.ModRevision <= l.last[resp.ID] {
			l.t.Fatalf("watch %d gets %v after %v", resp.ID, e.KV.ModRevision, l.last[resp.ID])
		}
		l.last[resp.ID] = e.KV.ModRevision
		l.got[resp.ID]++
	}
}

// Watches of different keys walk the history together, and read no events of the keys between them.
func TestSparseWatchesShareAScan(t *testing.T) {
	for _, slow := range []bool{false, true} {
		l := newLongHistory(t)
		watches := l.watchKeys()
		l.run(slow)
		for id := range watches {
			if got := l.got[id+1]; got != historyVersions {
				t.Errorf("slow %v: watch %d has got %d events", slow, id+1, got)
			}
		}
		if l.walked > 5*historyEntries || l.sent > historyEntries/3 {
			t.Errorf("slow %v: %d entries were walked, and %d events sent", slow, l.walked, l.sent)
		}
	}
}

// A watch with many events would hold up the others in a scan.
func TestDenseWatchCatchesUpAlone(t *testing.T) {
	l := newLongHistory(t)
	dense := l.watchKeys() + 1
	l.hub.Add(l.now, 1, dense, kv.WatchRequest{Range: kv.PrefixRange([]byte("k1")), From: 2})
	l.run(false)
	if l.got[dense] != historyEntries/2 || l.scanned == 0 || l.scanned > historyEntries/4 {
		t.Errorf("it has got %d events, and scans have read %d", l.got[dense], l.scanned)
	}
}
