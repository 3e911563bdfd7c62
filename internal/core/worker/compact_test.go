package worker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func compactAt(rev kv.Revision) Request {
	return Request{Compact: &wire.Compact{Revision: rev}}
}

// pushes returns the requests to other nodes to raise their floor, as numbers for
// scene.answer.
func (s *scene) pushes() []int {
	var found []int
	for i := range s.asked {
		if s.asked[i].Message.Request.Compact != nil {
			found = append(found, i+1)
		}
	}
	return found
}

func (s *scene) wantEvents(want ...string) {
	s.t.Helper()
	for i, event := range s.events {
		if i >= len(want) || !strings.HasPrefix(event, want[i]) {
			s.t.Fatalf("events %q, want %q", s.events, want)
		}
	}
	if len(s.events) != len(want) {
		s.t.Fatalf("events %q, want %q", s.events, want)
	}
	s.events = nil
}

func TestCompaction(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	s.submit(put("a"))
	s.submit(put("z"))
	s.events = nil
	last := s.worker.Load().Oracle.Last

	s.submit(compactAt(last + 1))
	s.wantEvents(fmt.Sprintf("reply 3: revision %d does not exist yet", int64(last)+1))
	s.submit(compactAt(last))
	s.wantEvents("reply 4: floor " + last.String() + " of " + last.String())
	for _, shard := range []kv.ShardID{0, 1, 2} {
		if floor := s.worker.Replica(shard).Compacted(); floor != last {
			t.Errorf("the floor of shard %v is %v", shard, floor)
		}
	}
	for _, rev := range []kv.Revision{last, last - 1} {
		s.submit(compactAt(rev))
	}
	s.wantEvents("reply 5: already compacted up to revision",
		"reply 6: already compacted up to revision")
	s.submit(Request{Range: &kv.RangeRequest{Revision: last - 1}})
	s.wantEvents("reply 7: revision 2 has been compacted")
}

// apart is a cluster whose data shards are on another node than the system shard. The
// test answers for that node.
var apart = placement.Layout{
	Nodes: []kv.NodeID{1, 2}, Shards: 2, SplitAt: [][]byte{[]byte("m")}, Replicas: 1,
}

func TestCompactionWaitsForAllShards(t *testing.T) {
	s := newScene(t, 1, apart)
	defer s.close()
	s.wait(time.Second)
	elsewhere := 0
	for _, shard := range s.worker.rpc.Map().Shards {
		if !slices.Contains(shard.Nodes, 1) {
			elsewhere++
		}
	}
	if elsewhere != 1 {
		t.Fatalf("%d shards are elsewhere", elsewhere)
	}
	s.submit(compactAt(1))
	floor := wire.Response{MaintenanceResponse: wire.MaintenanceResponse{
		Compacted: &wire.Compacted{Floor: 1},
	}}
	answer := func(resp wire.Response) {
		t.Helper()
		pushes := s.pushes()
		s.answer(pushes[len(pushes)-1], resp)
	}
	count := func(want int) {
		t.Helper()
		if got := len(s.pushes()); got != want {
			t.Fatalf("the shard was told %d times, want %d", got, want)
		}
	}
	count(1)
	answer(wire.Response{Code: wire.CodeNotLeader})
	s.wait(100 * time.Millisecond)
	count(2)
	s.worker.Lost(s.now, &s.asked[s.pushes()[1]-1].Message)
	s.wait(100 * time.Millisecond)
	count(3)
	s.worker.Unreachable(s.now, 2)
	s.wait(100 * time.Millisecond)
	count(4)
	s.wait(1500 * time.Millisecond) // there is no answer
	count(5)
	answer(wire.Response{Code: wire.CodeTimeout})
	s.wait(200 * time.Millisecond)
	count(6)
	for _, event := range s.events {
		if strings.HasPrefix(event, "reply") {
			t.Fatalf("answered before all shards have it: %s", event)
		}
	}
	s.events = nil
	answer(floor)
	s.wantEvents("reply 1: floor r1 of r1")

	// A late answer to an earlier push changes nothing, and causes no new one.
	s.answer(s.pushes()[0], wire.Response{Code: wire.CodeNotLeader})
	s.wait(3 * time.Second)
	count(6)
}

func TestCompactionThatTakesTooLong(t *testing.T) {
	s := newScene(t, 1, apart)
	defer s.close()
	s.wait(time.Second)
	req := compactAt(1)
	req.Deadline = s.now + wire.Instant(time.Minute)
	s.submit(req)
	s.events = nil
	s.wait(6 * time.Second)
	if !slices.ContainsFunc(s.events, func(event string) bool {
		return strings.HasPrefix(event, "reply 1: outcome unknown")
	}) {
		t.Errorf("%q", s.events)
	}
	// The cluster has the floor nevertheless, and still sends it to the shard.
	if floor := s.worker.Replica(kv.SystemShard).Compacted(); floor != 1 {
		t.Errorf("the floor is %v", floor)
	}
	before := len(s.pushes())
	s.wait(3 * time.Second)
	if len(s.pushes()) <= before {
		t.Error("the shard is not told any more")
	}
}

// With automatic compaction a cluster keeps only its last revisions.
func TestTheClusterCompactsItself(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.auto = control.AutoCompaction{Revisions: 2}
	s.open(*s.worker.rpc.Map())
	s.wait(time.Second)
	for range 5 {
		s.submit(put("a"))
	}
	last := s.worker.Load().Oracle.Last
	s.wait(5 * time.Minute)
	for _, shard := range []kv.ShardID{0, 1, 2} {
		if floor := s.worker.Replica(shard).Compacted(); floor != last-2 {
			t.Errorf("the floor of shard %v is %v, want %v", shard, floor, last-2)
		}
	}
	if n := s.worker.Replica(1).Load().SweptVersions; n == 0 {
		t.Error("nothing is swept")
	}
	s.wait(5 * time.Minute) // nothing was written since
	if floor := s.worker.Replica(kv.SystemShard).Compacted(); floor != last-2 {
		t.Errorf("the floor went on to %v", floor)
	}
}

// A range over several shards at the latest revision does not fail because of a
// compaction: it takes a new revision.
func TestRangesStartOverAfterACompaction(t *testing.T) {
	s := newScene(t, 1, apart)
	defer s.close()
	s.wait(time.Second)
	s.submit(Request{Range: &kv.RangeRequest{}})
	asked := len(s.asked)
	s.answer(asked, wire.Response{Code: wire.CodeCompacted, Text: kv.ErrCompacted.Error()})
	s.wait(100 * time.Millisecond)
	if len(s.asked) == asked {
		t.Fatalf("not asked again: %q", s.events)
	}
	s.events = nil
	s.answer(len(s.asked), wire.Response{Range: &kv.RangeResponse{Revision: 1}})
	s.wantEvents("reply 1: r1")

	s.submit(Request{Range: &kv.RangeRequest{Revision: 1}})
	s.answer(len(s.asked), wire.Response{Code: wire.CodeCompacted, Text: kv.ErrCompacted.Error()})
	if last := s.events[len(s.events)-1]; !strings.Contains(last, kv.ErrCompacted.Error()) {
		t.Errorf("%q", s.events)
	}
}
