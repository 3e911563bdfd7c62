package scenarios

import (
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/sim"
)

// A long transaction on a slow link is not aborted, and none of its messages is sent twice.
func TestLongTransactionOnASlowLink(t *testing.T) {
	value := strings.Repeat("v", 4<<20)
	prove(t, twoShards, func(st *cluster) {
		h, sent := st.coordinator(), map[uint64]bool{}
		st.Hold = func(l *sim.Message) bool {
			if l.Request == nil || l.Request.TransferTime() == 0 {
				return false
			}
			sent[l.Request.ID] = true
			return true
		}
		o := h.ask(puts("a", value, "z", value))
		st.Wait(1500 * time.Millisecond)
		held := st.Hold
		st.Hold = func(l *sim.Message) bool { return held(l) && !isDecide(l) }
		st.must(st.await(o).Err)
		st.Wait(400 * time.Millisecond)
		st.Hold = nil
		if len(sent) != 2 {
			st.Failf("%d long requests were sent, want a Decide and a Resolve", len(sent))
		}
	})
}
