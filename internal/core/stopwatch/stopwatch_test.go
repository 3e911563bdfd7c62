package stopwatch

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

const ms = time.Millisecond

// TestStall: a long pass is engine time, for a request that waits for the log meanwhile and for
// one in the inbox.
func TestStall(t *testing.T) {
	var clock Clock
	var syncs Syncs
	waiting := clock.NewTimer(&syncs)
	syncs.Set(&clock, true)
	clock.EndPass(300 * ms)
	clock.BeginPass(wire.Instant(302*ms), 0)
	clock.Arrived(wire.Instant(102 * ms))
	want := wire.Stages{wire.StageEngine: 300 * ms, wire.StageLogSync: 2 * ms}
	if got := waiting.Stop(); got != want {
		t.Errorf("at the replica: %v, want %v", got, want)
	}
	if got := clock.NewTimer(&syncs).Stop(); got != (wire.Stages{wire.StageEngine: 200 * ms}) {
		t.Errorf("in the inbox: %v", got)
	}
}

// TestParallelShards: time in which two shards work counts once.
func TestParallelShards(t *testing.T) {
	var clock Clock
	a := clock.Open(new(Account))
	clock.BeginPass(wire.Instant(100*ms), 0)
	a.Report(&wire.Stages{wire.StageQuorum: 90 * ms}, Wait{Node: 1})
	clock.BeginPass(wire.Instant(400*ms), 0)
	a.Report(&wire.Stages{wire.StageLogSync: 400 * ms}, Wait{Node: 2})
	want := wire.Stages{
		wire.StageQuorum: 90 * ms, wire.StageNetwork: 10 * ms, wire.StageLogSync: 300 * ms,
	}
	if got := a.Timing(); got.Stages != want || got.Cause.Node != 2 {
		t.Errorf("%+v, want %v, caused by node 2", got, want)
	}
}
