package watch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// world is the environment of a hub: shards with a history, replicas that have more or
// less of it, late and lost messages, and slow receivers.
type world struct {
	t       *testing.T
	rng     *rand.Rand
	hub     *Hub
	now     wire.Instant
	current kv.Revision
	stored
	// requests have no response yet.
	requests []Send
	queues   map[StreamID][]Delivery
	watches  map[[2]uint64]*expected
	// asked are the open progress requests, in order.
	asked  map[StreamID][]question
	lastID kv.WatchID
	// calm says that no response is lost without an error any more.
	calm bool
	// leaderless makes the oracle refuse, until the world is calm.
	leaderless bool
	mapState
	// unread is a stream that nobody reads, and that is closed soon.
	unread StreamID
	// starved are the streams that wait for memory.
	starved []StreamID
	counts  struct{ events, progresses, takenBack, tooLong int }
}

// stored is what the shards have: all events, what each replica has closed, and the compacted
// revision.
type stored struct {
	history []wire.ShardEvent
	closed  map[[2]uint64]kv.Revision
	floor   kv.Revision
}

// question is a progress request, with the current revision and the last watch at that
// time.
type question struct {
	at   kv.Revision
	last kv.WatchID
}

// expected is a watch with the events that it got.
type expected struct {
	req    kv.WatchRequest
	from   kv.Revision
	upTo   kv.Revision
	events []kv.Event
	// listening is false once the watch was removed.
	listening bool
}

func newWorld(t *testing.T, seed uint64) *world {
	rng := rand.New(rand.NewPCG(seed, 3))
	b := DefaultBounds()
	b.QueueBytesMax, b.AllBytesMax = 500+rng.IntN(5000), 2000+rng.IntN(20_000)
	b.BatchBytesMax = 300 + rng.IntN(2000)
	b.RecentBytesMax, b.CatchUpsMax = rng.IntN(4000), 1+rng.IntN(3)
	b.PassWatchesMax = 1 + rng.IntN(8)
	if seed%5 == 4 { // some revisions are too long, and all come in parts
		b.RevisionBytesMax = (2 + int(seed/5%8)) * eventBytes
	}
	w := &world{
		t: t, rng: rng, now: wire.Instant(time.Hour), current: 1,
		stored: stored{closed: map[[2]uint64]kv.Revision{}}, queues: map[StreamID][]Delivery{},
		watches: map[[2]uint64]*expected{}, asked: map[StreamID][]question{},
	}
	w.maps = append(w.maps, w.firstMap())
	w.hub = New(Config{
		Node: kv.NodeID(1 + rng.IntN(4)), Map: w.shards(), Limits: kv.DefaultLimits, Bounds: b,
		Timers: timersAt(wire.Instant(seed/2%2) * wire.Instant(50*time.Millisecond)),
		Reserve: func(on StreamID, _ int) bool {
			refuses := seed%3 == 0 && !w.calm && rng.IntN(4) == 0
			if refuses {
				w.starved = append(w.starved, on)
			}
			return !refuses
		},
	})
	for id := range StreamID(3) {
		w.hub.Open(id+1, kv.DefaultTenant)
	}
	return w
}

// timersAt returns timers that have measured a round trip.
func timersAt(roundTrip wire.Instant) *timing.Timers {
	timers := timing.New(timing.Settings{})
	for i := range wire.Instant(3) {
		now := (i + 1) * wire.Instant(time.Second)
		timers.Heard(now, 2, &wire.Greeting{Stamp: now, Echo: now - roundTrip})
	}
	return timers
}

func (w *world) key() []byte { return []byte{byte('a' + w.rng.IntN(12))} }

func (w *world) write() {
	w.current += kv.Revision(1 + w.rng.IntN(2))
	for sub := range 1 + w.rng.IntN(3+w.hub.cfg.Bounds.RevisionBytesMax/eventBytes) {
		e := wire.ShardEvent{Sub: uint32(sub)}
		e.KV = kv.KeyValue{Key: w.key(), ModRevision: w.current}
		if e.Deleted = w.rng.IntN(3) == 0; !e.Deleted {
			e.KV.Value = fmt.Append(nil, w.current, ".", sub)
		}
		w.history = append(w.history, e)
	}
}

func (w *world) add() {
	w.lastID++
	req := kv.WatchRequest{
		Range: kv.PointRange(w.key()), PrevKV: w.rng.IntN(4) == 0,
		NoPut: w.rng.IntN(5) == 0, NoDelete: w.rng.IntN(5) == 0,
	}
	switch a, b := w.key(), w.key(); w.rng.IntN(3) {
	case 0:
		req.Range = kv.Range{}
	case 1:
		if string(a) < string(b) {
			req.Range = kv.Range{Start: a, End: b}
		}
	}
	if w.rng.IntN(2) == 0 {
		req.From = max(1, w.current+5-kv.Revision(w.rng.IntN(40)))
	}
	req.Serializable, req.AfterKnown = w.lastID%3 != 0, req.From > w.current
	on := StreamID(1 + w.rng.IntN(3))
	w.watches[[2]uint64{uint64(on), uint64(w.lastID)}] = &expected{
		req: req, from: req.From, listening: true,
	}
	w.hub.Add(w.now, on, w.lastID, req)
}

func (w *world) remove() {
	on, id := StreamID(1+w.rng.IntN(3)), 1+kv.WatchID(w.rng.IntN(int(w.lastID)+1))
	if e := w.watches[[2]uint64{uint64(on), uint64(id)}]; e != nil {
		e.listening = false
	}
	w.hub.Remove(w.now, on, id)
}

// pass handles the hub's effects.
func (w *world) pass() {
	for len(w.starved) > 0 && (w.calm || w.rng.IntN(10) == 0) {
		w.hub.Granted(w.now, w.starved[0])
		w.starved = w.starved[1:]
	}
	eff := w.hub.Process(w.now)
	for _, snd := range eff.Sends {
		w.requests = slices.DeleteFunc(w.requests, func(old Send) bool {
			a, b := old.Request.PollEvents, snd.Request.PollEvents
			return a != nil && b != nil && a.Poller == b.Poller && old.To == snd.To
		})
		w.requests = append(w.requests, snd)
	}
	for _, b := range eff.Begun {
		if b.Err != nil {
			w.t.Fatal(b.Err)
		}
		e := w.watches[[2]uint64{uint64(b.Stream), uint64(b.ID)}]
		if e == nil {
			continue // of an unread stream
		}
		if e.from == 0 {
			e.from = w.current + 1
		}
		e.upTo = e.from - 1
	}
	for _, d := range eff.Deliveries {
		w.queues[d.Stream] = append(w.queues[d.Stream], d)
	}
}

// answer answers a random request, or loses it.
func (w *world) answer() {
	if len(w.requests) == 0 {
		return
	}
	i := w.rng.IntN(len(w.requests))
	snd := w.requests[i]
	resp := &wire.Response{ID: snd.Request.ID}
	switch chance := w.rng.IntN(20); {
	case chance == 0:
		w.hub.Lost(w.now, snd.Request)
	case chance == 1, w.leaderless && !w.calm && snd.Request.Oracle != nil:
		resp.Code = wire.CodeRetry
		w.hub.Receive(w.now, snd.To, resp)
	case chance == 2 && !w.calm: // the response is lost
	case snd.Request.Map != nil:
		resp.Map = &wire.MapResponse{Data: w.someMap().Encode()}
		w.hub.Receive(w.now, snd.To, resp)
	case !w.has(snd.Request):
		resp.Code = wire.CodeWrongShard
		w.hub.Receive(w.now, snd.To, resp)
	case snd.Request.Oracle != nil:
		resp.Oracle = &wire.OracleResponse{Base: w.current + 1, Compacted: w.floor}
		w.hub.Receive(w.now, snd.To, resp)
	default:
		if resp.EventBatch = w.poll(snd); resp.EventBatch == nil {
			return // the replica waits for events
		}
		w.hub.Receive(w.now, snd.To, resp)
	}
	w.pass() // watches that begin now begin at the current revision
	w.requests = slices.DeleteFunc(w.requests, func(s Send) bool {
		return s.Request.ID == snd.Request.ID
	})
}

// poll returns a replica's response, nil if it waits.
func (w *world) poll(snd Send) *wire.EventBatch {
	req := snd.Request.PollEvents
	at := [2]uint64{uint64(snd.To), uint64(snd.Request.Shard)}
	if req.Want > w.current {
		w.t.Fatalf("%v is demanded, the last is %v", req.Want, w.current)
	}
	if req.After+1 < w.floor && w.rng.IntN(2) == 0 { // others have not heard of it yet
		return &wire.EventBatch{UpTo: req.After, Compacted: w.floor}
	}
	w.closed[at] = max(w.closed[at], min(req.Want, w.closed[at]+20))
	if w.rng.IntN(2) == 0 {
		w.closed[at] += kv.Revision(w.rng.Int64N(int64(w.current-w.closed[at]) + 1))
	}
	walked, walkedMax := 0, 1+w.rng.IntN(40)
	w.closed[at] = max(w.closed[at], req.From.Revision)
	batch, bytes := &wire.EventBatch{UpTo: req.After, From: req.From}, 0
	for _, e := range w.history {
		rev := e.KV.ModRevision
		if rev <= req.After || rev > w.closed[at] ||
			rev == req.From.Revision && e.Sub < req.From.Sub {
			continue
		}
		if w.hub.cfg.Bounds.RevisionBytesMax > 0 && rev == batch.UpTo && w.rng.IntN(2) == 0 {
			batch.UpTo, batch.Next = rev-1, wire.EventPosition{Revision: rev, Sub: e.Sub}
			return batch
		}
		if walked++; (bytes >= int(req.BytesMax) || walked > walkedMax) && rev > batch.UpTo {
			return batch
		}
		batch.UpTo = rev
		// Node 1 is of an earlier version, and sends all.
		needed := len(req.Needed) == 0 || req.Needed.Contains(e.KV.Key) || snd.To == 1
		if req.Keys.Contains(e.KV.Key) && needed {
			if req.PrevKV {
				e.Prev = &kv.KeyValue{Key: e.KV.Key}
			}
			batch.Events = append(batch.Events, e)
			bytes += eventSize(&e.Event)
		}
	}
	batch.UpTo = max(batch.UpTo, w.closed[at])
	if len(batch.Events) == 0 && (batch.UpTo < req.Want || req.Want <= req.After) &&
		w.rng.IntN(8) > 0 {
		return nil
	}
	return batch
}

// take makes a receiver read a response.
func (w *world) take(on StreamID) bool {
	queue := w.queues[on]
	if len(queue) == 0 {
		return false
	}
	d := queue[0]
	w.queues[on] = queue[1:]
	w.check(on, &d.Response)
	w.hub.Consumed(w.now, on, d.Bytes)
	return true
}

// takeBack makes a receiver give back what it has not read.
func (w *world) takeBack(on StreamID) {
	queue := w.queues[on]
	keep := w.hub.TakeBack(on, queue)
	for _, d := range queue[keep:] {
		w.hub.Consumed(w.now, on, d.Bytes)
		w.counts.takenBack++
	}
	if w.queues[on] = queue[:keep]; keep < len(queue) {
		w.starved = append(w.starved, on)
	}
}

// check checks each response of a watch at once.
func (w *world) check(on StreamID, resp *kv.WatchResponse) {
	if resp.ID == 0 {
		at, last := w.asked[on][0].at, w.asked[on][0].last
		w.asked[on] = w.asked[on][1:]
		if resp.Revision < at || len(resp.Events) > 0 {
			w.t.Fatalf("progress is %v, asked at %v", resp.Revision, at)
		}
		w.counts.progresses++
		for id, e := range w.watches {
			if id[0] == uint64(on) && id[1] <= uint64(last) && e.listening && e.from != 0 {
				w.complete(id, e, at)
			}
		}
		return
	}
	e := w.watches[[2]uint64{uint64(on), uint64(resp.ID)}]
	if !e.listening {
		return
	}
	if resp.Compacted != 0 {
		if e.listening = false; e.upTo+1 >= resp.Compacted {
			w.t.Fatalf("a watch that has %v ends at a compaction to %v", e.upTo, resp.Compacted)
		}
		if resp.TooLong {
			w.checkTooLong(e)
		}
		return
	}
	for i := range resp.Events {
		event := &resp.Events[i]
		if event.KV.ModRevision <= e.upTo || event.KV.ModRevision > resp.Revision {
			w.t.Fatalf("an event of %v is told in (%v, %v]", event.KV.ModRevision, e.upTo,
				resp.Revision)
		}
		compacted := event.Prev == nil && event.KV.ModRevision <= w.floor
		if (event.Prev != nil) != e.req.PrevKV && !compacted {
			w.t.Fatalf("with the version before: %v, asked for: %v", event.Prev, e.req.PrevKV)
		}
	}
	e.upTo = resp.Revision
	e.events = append(e.events, resp.Events...)
	w.counts.events += len(resp.Events)
	w.complete([2]uint64{uint64(on), uint64(resp.ID)}, e, resp.Revision)
}

// checkTooLong checks that a watch does not end for the events of others.
func (w *world) checkTooLong(e *expected) {
	w.counts.tooLong++
	bytes := 0
	for _, event := range w.history {
		if e.req.PrevKV {
			event.Prev = &kv.KeyValue{Key: event.KV.Key}
		}
		if event.KV.ModRevision > e.upTo && e.wants(&event.Event) {
			bytes += eventSize(&event.Event)
		}
	}
	if !w.hub.cfg.Bounds.exceeds(bytes, e.req.PrevKV) {
		w.t.Fatalf("the watch %+v ends, and lacks only %d bytes", e.req, bytes)
	}
}

func (e *expected) wants(event *kv.Event) bool {
	filtered := e.req.NoPut && !event.Deleted || e.req.NoDelete && event.Deleted
	return !filtered && event.KV.ModRevision >= e.from && e.req.Contains(event.KV.Key)
}

// complete checks that a watch got all events up to a revision, in order.
func (w *world) complete(id [2]uint64, e *expected, upTo kv.Revision) {
	var want []kv.Event
	for i := range w.history {
		if event := &w.history[i].Event; event.KV.ModRevision <= upTo && e.wants(event) {
			want = append(want, *event)
		}
	}
	got := e.events
	for len(got) > 0 && got[len(got)-1].KV.ModRevision > upTo {
		got = got[:len(got)-1]
	}
	same := slices.EqualFunc(got, want, func(a, b kv.Event) bool {
		return a.KV.ModRevision == b.KV.ModRevision && string(a.KV.Value) == string(b.KV.Value) &&
			string(a.KV.Key) == string(b.KV.Key) && a.Deleted == b.Deleted
	})
	if !same {
		w.t.Fatalf("watch %v of %v from %v was told %d events up to %v, there are %d\n%v\n%v",
			id, e.req.Range, e.from, len(got), upTo, len(want), got, want)
	}
}

// replaceUnread ends the stream that nobody reads, and opens another.
func (w *world) replaceUnread() {
	w.hub.Close(w.now, w.unread)
	w.unread = max(w.unread, 3) + 1
	w.hub.Open(w.unread, kv.DefaultTenant)
	for id := range kv.WatchID(10) {
		req := kv.WatchRequest{Range: kv.PointRange(w.key()), PrevKV: id%3 == 0}
		w.hub.Add(w.now, w.unread, id+1, req)
	}
}

func (w *world) step() {
	switch w.rng.IntN(150) {
	case 0:
		w.floor = max(w.floor, w.current-kv.Revision(w.rng.IntN(30)))
	case 1:
		w.replaceUnread()
	case 2, 3, 4, 5:
		w.takeBack(StreamID(1 + w.rng.IntN(3)))
	}
	if w.remaps && w.rng.IntN(50) == 0 {
		w.remap()
	}
	if w.remaps && w.rng.IntN(100) == 0 {
		w.hub.UpdateMap(w.now, w.someMap())
		w.checkGroups()
	}
	switch w.rng.IntN(12) {
	case 0:
		w.add()
	case 1:
		if w.rng.IntN(4) == 0 {
			w.remove()
		}
	case 2, 3:
		w.write()
	case 4:
		w.take(StreamID(1 + w.rng.IntN(3)))
	case 5:
		w.now += wire.Instant(time.Duration(w.rng.IntN(200)) * time.Millisecond)
		w.hub.Tick(w.now)
	case 6:
		if w.rng.IntN(4) == 0 {
			on := StreamID(1 + w.rng.IntN(3))
			w.asked[on] = append(w.asked[on], question{w.current, w.lastID})
			w.hub.Progress(w.now, on)
		}
	default:
		w.answer()
	}
	w.pass()
}

// checkGroups checks that each synced watch is in the group of exactly its shards.
func (w *world) checkGroups() {
	for _, g := range w.hub.groups.list {
		for _, in := range g.index.list() {
			if in.reader != &g.reader || in.span() != g.shards {
				w.t.Fatalf("a watch of %v is in the group %v", in.req.Range, g.shards)
			}
		}
	}
}

// finish runs the world until all watches have all events.
func (w *world) finish() {
	w.calm = true
	for on := range StreamID(3) {
		w.asked[on+1] = append(w.asked[on+1], question{w.current, w.lastID})
		w.hub.Progress(w.now, on+1)
	}
	for range 20_000 {
		w.answer()
		for on := range StreamID(3) {
			w.take(on + 1)
		}
		w.now += wire.Instant(5 * time.Millisecond)
		w.hub.Tick(w.now)
		w.pass()
		if len(w.asked[1])+len(w.asked[2])+len(w.asked[3]) == 0 {
			return
		}
	}
	w.t.Fatalf("progress is not told: %v, %+v", w.asked, w.hub.Load())
}

// Whatever happens, each watch gets each event of its range once, in order and in whole
// revisions, from its start on.
func TestRandomWorlds(t *testing.T) {
	told, progress, takenBack, tooLong := 0, 0, 0, 0
	worlds := uint64(100)
	if testing.Short() {
		worlds = 50
	}
	for seed := range worlds {
		w := newWorld(t, seed)
		w.remaps = seed%2 == 1
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w.t = t
			for i := range 800 {
				w.leaderless = seed%3 == 0 && i%400 > 100
				w.step()
			}
			w.finish()
			for on := range StreamID(3) {
				w.hub.Close(w.now, on+1)
			}
			w.hub.Close(w.now, w.unread)
			for w.hub.Process(w.now).Unfinished {
			}
			l, h := w.hub.Load(), w.hub
			for _, q := range h.tenant(kv.SystemShard).asked {
				h.rpc.Cancel(&q.call)
			}
			h.Tick(w.now + wire.Instant(2*time.Second)) // a request for the map ends by itself
			if l.Streams+l.Watches+l.Slow+l.QueueBytes != 0 || h.rpc.Pending() > 0 ||
				len(h.groups.list)+len(h.groups.byShards) > 0 ||
				int(h.pollers.last) != len(h.pollers.free) ||
				len(h.catchUps.running)+len(h.catchUps.open)+len(h.catchUps.queue) > 0 {
				t.Errorf("something is left: %+v", l)
			}
		})
		told, progress = told+w.counts.events, progress+w.counts.progresses
		takenBack, tooLong = takenBack+w.counts.takenBack, tooLong+w.counts.tooLong
	}
	if told < 1000 || progress < 100 || takenBack < 100 || tooLong < 20 {
		t.Errorf("only %d events, %d answers for progress, %d taken back and %d too long",
			told, progress, takenBack, tooLong)
	}
}
