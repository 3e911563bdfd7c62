package watch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// newBenchAt returns a hub with one watch of all keys, which has had all events up to a revision.
func newBenchAt(t *testing.T, rev kv.Revision) *bench {
	e := newBench(t, 1, func(int) kv.Range { return kv.Range{} })
	for e.rev < rev {
		e.event([]byte("k"))
	}
	return e
}

// A new watch is served from its group's recent events, unless that means a long search.
func TestLongReplayIsACatchUp(t *testing.T) {
	const last = 2 * replayMax
	for lacking, want := range map[kv.Revision]int{replayMax: 0, replayMax + 1: 1} {
		e := newBenchAt(t, last)
		e.hub.Add(e.now, 1, 2, kv.WatchRequest{From: last + 1 - lacking})
		e.pass()
		if got := len(e.hub.catchUps.running); got != want {
			t.Errorf("%d catch-ups for a watch that lacks %d events, want %d", got, lacking, want)
		}
	}
}

// longHistory is a hub whose shard has written historyKeys keys in turn, and which reads its
// history in parts, as a replica does.
type longHistory struct {
	*bench
	t    *testing.T
	keys [][]byte
	// walked counts the entries of the history that were read, and sent the events among them.
	walked, sent int
	// asked counts the requests to the oracle.
	asked int
	// shared counts the events that were sent for several ranges at once.
	shared int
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
	l.hub.Open(1, kv.DefaultTenant)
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
		resp.Oracle, l.asked = &wire.OracleResponse{Base: l.rev + 1}, l.asked+1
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
		l.shared += len(batch.Events)
	}
	return batch
}

// run goes on until all watches have caught up. A slow client reads only if the hub has to wait.
func (l *longHistory) run(slow bool) {
	for idle := false; !idle || l.hub.streams[1].bytes > 0; idle = !l.step() {
		if idle || !slow {
			l.hub.Consumed(l.now, 1, l.hub.streams[1].bytes)
		}
	}
}

// step is a pass of the hub, of one millisecond. It reports whether the hub is busy.
func (l *longHistory) step() bool {
	l.now += wire.Instant(time.Millisecond)
	eff := l.hub.Process(l.now)
	for _, d := range eff.Deliveries {
		l.take(&d.Response)
	}
	for _, s := range eff.Sends {
		l.answer(s.Request)
	}
	return len(eff.Sends)+len(eff.Deliveries) > 0 || eff.Unfinished || eff.WakeAt != 0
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
func TestWatchesOfDifferentKeysShareACatchUp(t *testing.T) {
	for _, slow := range []bool{false, true} {
		l := newLongHistory(t)
		watches := l.watchKeys()
		l.run(slow)
		for id := range watches {
			if got := l.got[id+1]; got != historyVersions {
				t.Errorf("slow %v: watch %d has got %d events", slow, id+1, got)
			}
		}
		if l.walked > 2*historyEntries || l.sent > historyEntries/3 {
			t.Errorf("slow %v: %d entries were walked, and %d events sent", slow, l.walked, l.sent)
		}
	}
}

// The stream's queue takes a part of the history for only a few of its watches at a time.
func TestFullStreamDoesNotRereadTheHistory(t *testing.T) {
	const watches, events = 1000, 2 * partEntries
	l := newLongHistory(t)
	for id := range kv.WatchID(watches) {
		l.hub.Add(l.now, 1, id+1, kv.WatchRequest{From: l.rev + 1 - events})
	}
	l.run(true)
	for id := range kv.WatchID(watches) {
		if got := l.got[id+1]; got != events {
			t.Fatalf("watch %d has got %d events", id+1, got)
		}
	}
	if passes := l.walked / events; passes > 10 {
		t.Errorf("%d passes over the history", passes)
	}
}

// A stream creates one watch for each time slice of the replica.
func TestWatchesCreatedOneByOneShareCatchUps(t *testing.T) {
	const watches = 500
	for _, lag := range []int{partEntries / 5, 3 * partEntries} {
		l := newLongHistory(t)
		req := kv.WatchRequest{Range: kv.PointRange(l.keys[0]), From: l.rev + 1 - kv.Revision(lag)}
		for id := range kv.WatchID(watches) {
			l.hub.Add(l.now, 1, id+1, req)
			l.step()
			l.hub.Consumed(l.now, 1, l.hub.streams[1].bytes)
		}
		l.run(false)
		events, passes := int(l.hub.Load().Events), l.walked/lag
		if events != watches*lag/historyKeys || passes > 10+groupNarrowMax || l.asked > watches/5 {
			t.Errorf("lag %d: %d events in %d passes, and %d requests to the oracle",
				lag, events, passes, l.asked)
		}
	}
}

// A watch of new events joins its group at once, and a lone one from the past waits for no burst.
func TestSingleWatchesBeginAtOnce(t *testing.T) {
	l := newLongHistory(t)
	watches := l.watchKeys()
	l.run(false)
	l.now += 2 * burstTime
	asked := l.asked
	l.hub.Add(l.now, 1, watches+1, kv.WatchRequest{From: l.rev + 1, AfterKnown: true})
	if l.step(); l.asked != asked || l.hub.streams[1].watches[watches+1].state != synced {
		t.Errorf("a watch of new events waits, after %d requests to the oracle", l.asked-asked)
	}
	l.hub.Add(l.now, 1, watches+2, kv.WatchRequest{From: l.rev - replayMax})
	for range 3 {
		l.step()
	}
	if got := l.got[watches+2]; got != replayMax+1 {
		t.Errorf("a watch from the past has got %d events", got)
	}
}

// A watch with many events would hold up the others.
func TestDenseWatchCatchesUpAlone(t *testing.T) {
	l := newLongHistory(t)
	dense := l.watchKeys() + 1
	l.hub.Add(l.now, 1, dense, kv.WatchRequest{Range: kv.PrefixRange([]byte("k1")), From: 2})
	l.run(false)
	if l.got[dense] != historyEntries/2 || l.shared == 0 || l.shared > historyEntries/3 {
		t.Errorf("it has got %d events, and shared catch-ups have read %d", l.got[dense], l.shared)
	}
}

func TestWatchThatTurnsDenseIsSplitOff(t *testing.T) {
	l := newLongHistory(t)
	l.burstAt = l.rev / 2
	l.watchKeys()
	l.run(false)
	if l.got[1] <= historyEntries/4 || l.shared == 0 || l.shared > historyEntries/3 {
		t.Errorf("it has got %d events, and shared catch-ups have read %d", l.got[1], l.shared)
	}
}

// The clients of a lost node come back one by one, within 50 ms, each from another revision.
func TestMassResumption(t *testing.T) {
	suite.SkipIfQuick(t)
	const watches = 2000
	for _, keys := range []int{1, historyKeys} {
		l := newLongHistory(t)
		for i := range watches {
			l.hub.Open(StreamID(2+i), kv.DefaultTenant)
			l.hub.Add(l.now, StreamID(2+i), kv.WatchID(1+i), kv.WatchRequest{
				Range: kv.PointRange(l.keys[i%keys]), From: kv.Revision(2 + i%50*historyKeys),
			})
			if i%40 == 0 {
				l.step()
			}
		}
		for l.step() {
		}
		for i := range watches {
			if got := l.got[kv.WatchID(1+i)]; got != historyVersions-i%50 {
				t.Fatalf("%d keys: watch %d has got %d events", keys, 1+i, got)
			}
		}
		if passes := l.walked / historyEntries; passes > 10 {
			t.Errorf("%d keys: %d passes over the history", keys, passes)
		}
	}
}

// enqueue queues an unsynced watch of a key.
func (l *longHistory) enqueue(key string, lag kv.Revision) {
	l.hub.added++
	l.hub.enqueue(&watch{
		stream: l.hub.streams[1], number: l.hub.added, pos: l.rev - lag, syncedAt: l.rev,
		req: kv.WatchRequest{Range: kv.PointRange([]byte(key))},
	})
}

func TestWhichWatchesShareACatchUp(t *testing.T) {
	most := DefaultBounds().PassWatchesMax
	for name, c := range map[string]struct {
		key           string
		lag           kv.Revision
		watches, want int
	}{
		"alike":      {"a", 3000, most - 1, 1},
		"too many":   {"a", 3000, most, 2},
		"far behind": {"a", 5000, 1, 2},
		"long key":   {strings.Repeat("a", rangeBytesMax/2), 3000, 1, 2},
	} {
		l := newLongHistory(t)
		for range c.watches {
			l.enqueue(c.key, c.lag)
		}
		l.enqueue("z", 1000)
		if got := len(l.hub.catchUps.queue); got != c.want {
			t.Errorf("%s: %d catch-ups, want %d", name, got, c.want)
		}
	}
}

// After a split, the watches of a queued catch-up may need different shards.
func TestQueuedCatchUpFollowsASplit(t *testing.T) {
	l := newLongHistory(t)
	l.enqueue("a", 1000)
	l.enqueue("z", 1000)
	m, err := placement.Layout{
		Nodes: []kv.NodeID{1}, Replicas: 1, Shards: 2, SplitAt: [][]byte{[]byte("m")},
	}.Build()
	if err != nil {
		t.Fatal(err)
	}
	m.System.Epoch++
	l.hub.UpdateMap(l.now, &m)
	var asked strings.Builder
	for _, s := range append(l.hub.Process(l.now).Sends, l.hub.Process(l.now).Sends...) {
		fmt.Fprintf(&asked, "%v: %s. ", s.Request.Shard, s.Request.PollEvents.Keys.Start)
	}
	if asked.String() != "s1: a. s2: z. " {
		t.Errorf("it asks %q", &asked)
	}
}

func TestCatchUpsOfOneTenantHoldUpNoOther(t *testing.T) {
	var all catchUps
	loud, quiet := new(tenant), new(tenant)
	for _, of := range []*tenant{loud, loud, loud, quiet, quiet} {
		all.queue = append(all.queue, &catchUp{queued: []*watch{{stream: &stream{tenant: of}}}})
	}
	if due := all.takeDue(stallTime, 2); len(due) != 3 || due[2].holder().tenant != quiet {
		t.Errorf("%d begin, but not two and one", len(due))
	}
}
