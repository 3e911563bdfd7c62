package worker

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// scene is a single worker. It records the messages to other nodes, and the test
// answers for these. The test can make its disk slow. Tests of several nodes belong in
// package scenarios.
type scene struct {
	t      testing.TB
	node   kv.NodeID
	layout placement.Layout
	now    wire.Instant
	engine *memory.Engine
	log    *raftlog.Log
	worker *Worker
	auto   control.AutoCompaction
	saves  []replica.Save
	slow   bool
	lastID uint64
	// asked are the requests that the worker sent, in order.
	asked  []replica.Send
	events []string
	// system records the worker's own requests about alarms; otherwise the scene
	// answers them with a retry.
	system bool
	// network, if set, takes the messages to other nodes.
	network func(*replica.Send)
	// clock, if set, measures requests.
	clock     *stopwatch.Clock
	lastReply Reply
}

// newScene starts a worker of a node, which holds the replicas that the layout
// places on it.
func newScene(t testing.TB, node kv.NodeID, layout placement.Layout, setUp ...func(*scene)) *scene {
	s := &scene{
		t: t, node: node, layout: layout, now: wire.Instant(1000 * time.Second),
		engine: memory.New(),
	}
	m, err := layout.Build()
	s.must(err)
	b := s.engine.NewBatch()
	s.must(placement.StoreMap(b, m))
	for _, sh := range append([]placement.Shard{m.System}, m.Shards...) {
		if slices.Contains(sh.Nodes, node) {
			s.must(replica.Bootstrap(b, placement.NewDescriptor(sh)))
		}
	}
	s.must(b.Commit())
	s.log, err = raftlog.Open(raftlog.Options{
		FS: vfs.NewMem(), Dir: "log", SegmentBytes: 64 << 10, Salt: 5,
		Logger: slog.New(slog.DiscardHandler),
	})
	s.must(err)
	for _, f := range setUp {
		f(s)
	}
	s.open(m)
	return s
}

// open starts the node's worker.
func (s *scene) open(m placement.Map) {
	var err error
	s.worker, err = Open(Config{
		Slot: Slot{Index: 0, Count: 1}, Node: s.node, Engine: s.engine, Log: s.log, Map: &m,
		Timing: replica.DefaultTiming(), Bounds: replica.DefaultBounds(), Claims: &Claims{},
		AutoCompaction: s.auto, Clock: s.clock, Logger: slog.New(slog.DiscardHandler),
	}, s.now)
	s.must(err)
	s.worker.Replicas().SetFounders(s.layout.Nodes, 0)
	s.worker.Replicas().Campaign()
	s.pass()
	s.events = nil
}

func (s *scene) close() { s.must(s.log.Close()) }

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) sayf(format string, args ...any) {
	s.events = append(s.events, fmt.Sprintf(format, args...))
}

// pass runs the worker and its disk until they are idle.
func (s *scene) pass() {
	for more := true; more; {
		var eff *Effects
		eff, more = s.worker.Process(s.now)
		for _, send := range eff.Sends {
			s.sent(&send)
		}
		if eff.System != nil && s.system {
			s.sayf("%s", showSystemState(eff.System))
		}
		for i := range eff.Replies {
			s.lastReply = eff.Replies[i]
			s.sayf("%s", showReply(&eff.Replies[i]))
		}
		if eff.FlushSoon {
			s.must(s.worker.cfg.Engine.Flush())
		}
		for _, b := range eff.Births {
			s.must(s.worker.Adopt(s.now, b))
			more = true
		}
		s.saves = append(s.saves, eff.Saves...)
		for len(s.saves) > 0 && !s.slow {
			s.save()
			more = true
		}
	}
}

func (s *scene) save() {
	sv := s.saves[0]
	s.saves = s.saves[1:]
	if sv.Install != nil {
		s.must(sv.Install.Commit())
	}
	s.must(s.log.Append([]raftlog.Record{sv.Record}))
	s.must(s.log.Sync())
	s.worker.Saved(s.now, sv.Replica)
}

// sent records a request, and delivers messages to this node itself.
func (s *scene) sent(snd *replica.Send) {
	m := snd.Message
	switch {
	case snd.To == s.node:
		s.worker.Receive(s.now, s.node, m)
	case s.network != nil:
		s.network(snd)
	case m.Request != nil && m.Request.Alarm != nil && !s.system:
		retry := &wire.Response{ID: m.Request.ID, Code: wire.CodeRetry}
		s.worker.Receive(s.now, snd.To, wire.Message{Response: retry})
	case m.Request != nil:
		s.asked = append(s.asked, *snd)
		s.sayf("→ %v #%d %s", snd.To, len(s.asked), showRequest(m.Request))
	case m.Response != nil:
		s.sayf("→ %v answer %d: %s", snd.To, m.Response.ID, showResponse(m.Response))
	}
}

func (s *scene) submit(req Request) {
	s.lastID++
	req.ID = s.lastID
	if req.Deadline == 0 {
		req.Deadline = s.now + wire.Instant(5*time.Second)
	}
	s.worker.Submit(s.now, req)
	s.pass()
}

// answer delivers the answer to the i'th request.
func (s *scene) answer(i int, resp wire.Response) {
	resp.ID = s.asked[i-1].Message.Request.ID
	s.worker.Receive(s.now, s.asked[i-1].To, wire.Message{Response: &resp})
	s.pass()
}

// wait lets time pass.
func (s *scene) wait(d time.Duration) {
	const tick = 50 * time.Millisecond
	for ; d > 0; d -= tick {
		s.now += wire.Instant(tick)
		s.worker.Tick(s.now)
		s.pass()
	}
}

func showRequest(req *wire.Request) string {
	switch {
	case req.Oracle != nil:
		return fmt.Sprintf("oracle: %d revisions", req.Oracle.Count)
	case req.Map != nil:
		return "shard map"
	case req.Range != nil:
		return fmt.Sprintf("%v: %s", req.Shard, showRange(req.Range))
	case req.Close != nil:
		return fmt.Sprintf("%v: close %v", req.Shard, req.Close.Revision)
	case req.Lease != nil:
		return showLeaseRequest(req.Shard, req.Lease)
	case req.Alarm != nil:
		return showAlarmRequest(req.Shard, req.Alarm)
	}
	if text, ok := showCross(req); ok {
		return fmt.Sprintf("%v: %s", req.Shard, text)
	}
	return fmt.Sprintf("%v: transaction", req.Shard)
}

func showRange(r *wire.RangeAt) string {
	text := fmt.Sprintf("range [%s, %s)", r.Start, r.End)
	if string(r.End) == string(r.Start)+"\x00" {
		text = fmt.Sprintf("key %s", r.Start)
	}
	for _, part := range []struct {
		on   bool
		text string
	}{
		{r.At != 0, " at " + r.At.String()},
		{r.Limit != 0, fmt.Sprintf(" limit %d", r.Limit)},
		{r.BytesMax != 0, fmt.Sprintf(" bytes %d", r.BytesMax)},
		{r.Serializable, " local"},
		{r.KeysOnly, " keys"},
		{r.CountOnly, " count"},
		{r.Reverse, " reverse"},
	} {
		if part.on {
			text += part.text
		}
	}
	return text
}

func showResponse(r *wire.Response) string {
	switch {
	case r.Code == wire.CodeNotLeader:
		return fmt.Sprintf("not the leader, that is %v", r.Leader)
	case r.Code != wire.CodeOK:
		return r.Err().Error()
	case r.Oracle != nil:
		return fmt.Sprintf("%d from %v", r.Oracle.Count, r.Oracle.Base)
	case r.Range != nil:
		return showPairs(r.Range)
	case r.Txn != nil:
		return r.Txn.Revision.String()
	case r.Lease != nil:
		return showLease(r.Lease)
	case r.Alarms != nil:
		return showAlarmReply(r.Alarms)
	}
	return "map"
}

func showPairs(r *kv.RangeResponse) string {
	var b strings.Builder
	b.WriteString(r.Revision.String())
	for _, p := range r.KVs {
		fmt.Fprintf(&b, " %s=%s", p.Key, p.Value)
	}
	if r.Count > 0 {
		fmt.Fprintf(&b, ", %d keys", r.Count)
	}
	if r.More {
		b.WriteString(", more")
	}
	return b.String()
}

func showReply(r *Reply) string {
	switch {
	case r.Err != nil:
		return fmt.Sprintf("reply %d: %v", r.ID, r.Err)
	case r.Range != nil:
		return fmt.Sprintf("reply %d: %s", r.ID, showPairs(r.Range))
	case r.Compacted != nil:
		return fmt.Sprintf("reply %d: floor %v of %v", r.ID, r.Compacted.Floor,
			r.Compacted.Current)
	case r.Lease != nil:
		return fmt.Sprintf("reply %d: %s", r.ID, showLease(r.Lease))
	case r.Alarms != nil:
		return fmt.Sprintf("reply %d: %s", r.ID, showAlarmReply(r.Alarms))
	case r.Map != nil:
		return fmt.Sprintf("reply %d: map %d", r.ID, r.Map.Version())
	}
	return fmt.Sprintf("reply %d: %s", r.ID, showTxn(r.Txn))
}
