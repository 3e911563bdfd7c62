package node

import (
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestCallMeter(t *testing.T) {
	const ms = time.Millisecond
	var m callMeter
	began := time.Now()
	m.measure(began, 0)
	put := worker.Reply{Txn: &kv.TxnResponse{Results: []kv.Result{{Put: &kv.PutResponse{}}}}}
	put.Timing.Stages = wire.Stages{wire.StageLocks: 50 * ms, wire.StageLogSync: 20 * ms}
	failedCompare := worker.Reply{Txn: &kv.TxnResponse{}}
	failedCompare.Timing.Stages[wire.StageNetwork] = ms
	m.observe(t.Context(), 2, &put, 100*ms)
	m.observe(t.Context(), 2, &put, 80*ms)
	m.observe(t.Context(), 1, &failedCompare, 2*ms)

	m.measure(began.Add(2*time.Second), 5*ms)
	want := []kv.ShardCalls{
		{Shard: 1, PerSecond: 0.5, WaitsFor: kv.ResourceNetwork},
		{Shard: 2, PerSecond: 1, Latency: 25 * ms, WaitsFor: kv.ResourceDisk},
	}
	if got := m.last.Load(); got.FastestWrite != 80*ms || !slices.Equal(got.Shards, want) {
		t.Errorf("%+v", got)
	}
	if m.measure(began.Add(time.Minute), 0); m.last.Load() != nil {
		t.Errorf("without calls: %+v", m.last.Load())
	}
}
