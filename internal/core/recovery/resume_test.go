package recovery

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestResumeRefusesAnUnknownSplit(t *testing.T) {
	var ahead replica.Replayed
	ahead.Shard, ahead.RangeEpoch = 1, 2
	for _, planned := range []*placement.Split{nil, {Child: 2}} {
		m := &placement.Map{Shards: []placement.Shard{{ID: 1, Epoch: 1, Split: planned}}}
		_, _, err := ResumedMap(&Report{Replicas: []replica.Replayed{ahead}}, m)
		if errors.Is(err, kv.ErrInvalid) != (planned == nil) {
			t.Errorf("with the split %v: %v", planned, err)
		}
	}
}
