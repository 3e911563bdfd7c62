package timing

import (
	"testing"
	"time"
)

func TestNearNodesDoNotPipeline(t *testing.T) {
	timers := New(Settings{})
	timers.roundTrip.Store(int64(5 * time.Millisecond))
	if gap, ok := timers.PipelineGap(); ok {
		t.Errorf("a batch follows after %v, want after the answer", gap)
	}
}
