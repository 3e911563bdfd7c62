package samples

import (
	"reflect"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

func TestBetween(t *testing.T) {
	a := Reading{CPUSeconds: 1}
	a.Totals.Reads = meter.Latencies{Count: 50, Buckets: [18]int64{17: 50}}
	b := Reading{CPUSeconds: 6, Totals: meter.Totals{
		Reads:  meter.Latencies{Count: 150, Sum: time.Hour, Buckets: [18]int64{98, 4: 2, 17: 50}},
		Writes: meter.Latencies{Count: 1, Sum: time.Millisecond, Buckets: [18]int64{4: 1}},
	}}
	want := Sample{
		Reads: 10, Writes: 0.1, ReadP99Millis: 1.2, WriteP99Millis: 1, CPUCores: 0.5,
		Shards: map[kv.ShardID]int64{},
	}
	for id := range kv.ShardID(100) {
		b.Status.Shards = append(b.Status.Shards,
			kv.ShardStatus{ID: id, Leader: 2, Traffic: kv.Traffic{Reads: int64(id), Writes: 7}})
		if id >= 100-shardsMax {
			want.Shards[id] = int64(id)
		}
	}
	if got := between(&a, &b, 10*time.Second); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
