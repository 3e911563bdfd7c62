package follow

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// A recovered tenant may have missed its own promotion, and the writes after it.
func TestDrainedTenantIsForcedAfterRecovery(t *testing.T) {
	cluster := &record{Mode: wire.ModePrimary, Fence: 7}
	drained := &record{Mode: wire.ModeFollowing, Tied: true, Drained: 7, PromotingAfter: 1}
	for recoveries, want := range map[uint64]bool{1: false, 2: true} {
		next := drained.alignedTo(cluster, new(placement.Tenant), recoveries)
		if next.Forced != want || next.Mode.Replays() != want {
			t.Errorf("after %d recoveries: %+v", recoveries, next)
		}
	}
}
