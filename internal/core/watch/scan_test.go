package watch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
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
	// From burstAt on, unless that is 0, every other write is to the first key.
	burstAt kv.Revision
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
		if l.burstAt != 0 && rev >= l.burstAt && rev%2 == 1 {
			e.KV.Key = l.keys[0]
		}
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
			if d := l.hub.streams[1].watches[id+1].density; d != (density{}) {
				t.Errorf("slow %v: watch %d is synced, and would catch up as %+v", slow, id+1, d)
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

func TestWatchThatTurnsDenseLeavesItsScan(t *testing.T) {
	l := newLongHistory(t)
	l.burstAt = l.rev / 2
	l.watchKeys()
	l.run(false)
	if l.got[1] <= historyEntries/4 || l.scanned == 0 || l.scanned > historyEntries/3 {
		t.Errorf("it has got %d events, and scans have read %d", l.got[1], l.scanned)
	}
}

// As long as each has a turn, a watch is done sooner alone.
func TestFewWatchesShareNoScan(t *testing.T) {
	l := newLongHistory(t)
	for id := range kv.WatchID(4) {
		l.hub.Add(l.now, 1, id+1, kv.WatchRequest{Range: kv.PointRange(l.keys[id]), From: 2})
	}
	if l.run(false); l.scanned > 0 || l.sent != 4*historyVersions {
		t.Errorf("scans have read %d of %d events", l.scanned, l.sent)
	}
}

// queueSparse queues the watch of a key for a scan.
func (l *longHistory) queueSparse(key string, lag kv.Revision) {
	l.hub.queueAs(&watch{
		stream: l.hub.streams[1], number: l.hub.nextNumber(), pos: l.rev - lag, syncedAt: l.rev,
		req: kv.WatchRequest{Range: kv.PointRange([]byte(key))},
	}, density{sparse: true})
}

func TestWhichWatchesShareAScan(t *testing.T) {
	for name, c := range map[string]struct {
		key   string
		lag   kv.Revision
		scans int
	}{
		"alike":      {"a", 600, 1},
		"far behind": {"a", 5000, 2},
		"long key":   {strings.Repeat("a", scanKeyBytesMax/2), 600, 2},
	} {
		l := newLongHistory(t)
		l.queueSparse(c.key, c.lag)
		l.queueSparse("z", 1000)
		if got := len(l.hub.catchUps.near); got != c.scans {
			t.Errorf("%s: %d scans, want %d", name, got, c.scans)
		}
	}
}

// A scan reads the shards of its first watch. After a split, others may need other shards.
func TestQueuedScanFollowsASplit(t *testing.T) {
	l := newLongHistory(t)
	l.queueSparse("a", 1000)
	l.queueSparse("z", 1000)
	m, err := placement.Layout{
		Nodes: []kv.NodeID{1}, Replicas: 1, Shards: 2, SplitAt: [][]byte{[]byte("m")},
	}.Build()
	if err != nil {
		t.Fatal(err)
	}
	m.System.Epoch++
	l.hub.UpdateMap(l.now, &m)
	var asked strings.Builder
	for _, s := range l.hub.Process(l.now).Sends {
		fmt.Fprintf(&asked, "%v: %s. ", s.Request.Shard, s.Request.PollEvents.Keys.Start)
	}
	if asked.String() != "s1: a. s2: z. " {
		t.Errorf("it asks %q", &asked)
	}
}
