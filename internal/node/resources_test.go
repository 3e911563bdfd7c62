package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// The time of the loss stays while elections fail, and a new node has lost no leader.
func TestStandingTellsWhenLeaderWasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &resources{dir: &datadir.Dir{}}
		r.systemState.update(&worker.SystemState{Term: 1})
		if at := r.Standing().LeaderLostAt; !at.IsZero() {
			t.Errorf("without any leader: lost at %v", at)
		}
		r.systemState.update(&worker.SystemState{Leader: 2, Term: 1})
		lost := time.Now()
		for term := range uint64(3) {
			r.systemState.update(&worker.SystemState{Term: 2 + term})
			time.Sleep(time.Second)
		}
		if st := r.Standing(); st.Leader != 0 || !st.LeaderLostAt.Equal(lost) {
			t.Errorf("%+v, want it lost at %v", st, lost)
		}
	})
}
