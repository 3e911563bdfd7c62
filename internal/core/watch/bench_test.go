package watch

import (
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// bench is a hub of one shard with watches, each on a stream of its own, that have all
// events up to r1. The benchmark answers its requests.
type bench struct {
	hub  *Hub
	now  wire.Instant
	poll *wire.Request
	rev  kv.Revision
	took map[StreamID]int
}

func newBench(b testing.TB, watches int, keys func(i int) kv.Range) *bench {
	layout := placement.Layout{Nodes: []kv.NodeID{1}, Replicas: 1, Shards: 1}
	m, err := layout.Build()
	if err != nil {
		b.Fatal(err)
	}
	e := &bench{now: wire.Instant(time.Hour), rev: 1, took: map[StreamID]int{}}
	e.hub = New(Config{Node: 1, Map: &m, Limits: kv.DefaultLimits, Bounds: DefaultBounds()})
	for i := range watches {
		id := StreamID(i + 1)
		e.hub.Open(id, kv.DefaultTenant)
		e.hub.Add(e.now, id, 1, kv.WatchRequest{Range: keys(i)})
	}
	e.pass()
	return e
}

// pass answers requests to the oracle, and remembers the waiting poll.
func (e *bench) pass() []Delivery {
	var all []Delivery
	for {
		eff := e.hub.Process(e.now)
		all = append(all, eff.Deliveries...)
		if len(eff.Sends) == 0 {
			return all
		}
		for _, s := range eff.Sends {
			if s.Request.PollEvents != nil {
				e.poll = s.Request
				continue
			}
			e.hub.Receive(e.now, 1, &wire.Response{
				ID: s.Request.ID, Oracle: &wire.OracleResponse{Base: e.rev + 1},
			})
		}
	}
}

func (e *bench) event(key []byte) []Delivery {
	e.rev++
	var batch wire.ShardEvent
	batch.KV = kv.KeyValue{Key: key, Value: make([]byte, 100), ModRevision: e.rev, Version: 2}
	e.hub.Receive(e.now, 1, &wire.Response{
		ID: e.poll.ID, EventBatch: &wire.EventBatch{UpTo: e.rev, Events: []wire.ShardEvent{batch}},
	})
	return e.pass()
}

// BenchmarkFanOut delivers one event to many watches, which share it.
func BenchmarkFanOut(b *testing.B) {
	for _, watches := range []int{1, 1000} {
		b.Run(fmt.Sprint(watches), func(b *testing.B) {
			e := newBench(b, watches, func(int) kv.Range { return kv.PrefixRange([]byte("k")) })
			b.ReportAllocs()
			for b.Loop() {
				list := e.event([]byte("key"))
				if len(list) != watches {
					b.Fatalf("%d deliveries", len(list))
				}
				for _, d := range list {
					e.hub.Consumed(e.now, d.Stream, d.Bytes)
				}
			}
		})
	}
}

// BenchmarkIdle measures a tick, and an event that matches no watch, with this many
// watches.
func BenchmarkIdle(b *testing.B) {
	keys := func(i int) kv.Range { return kv.PointRange(fmt.Appendf(nil, "key%06d", i)) }
	for _, watches := range []int{1, 10_000} {
		e := newBench(b, watches, keys)
		b.Run(fmt.Sprintf("tick/%d", watches), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				e.hub.Tick(e.now)
				e.pass()
			}
		})
		b.Run(fmt.Sprintf("event/%d", watches), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				e.event([]byte("key005000-no"))
			}
		})
	}
}
