package follow

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/sched"
)

func TestDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		sawBegin        bool
		deadline, lasts time.Duration
	}{
		"the recorder's clock is behind": {true, -time.Hour, promotionMax},
		"the recorder's clock is ahead":  {true, time.Hour, promotionMax},
		"restarted soon":                 {false, 10 * time.Second, 10 * time.Second},
		"restarted late":                 {false, -time.Hour, 0},
		"restarted with an early clock":  {false, time.Hour, promotionMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, d := time.Now(), driver{Store: &Store{cfg: Config{Runtime: sched.RealTime{}}}}
			r := &record{Mode: wire.ModeFollowing}
			if c.sawBegin {
				d.noteQuiet(r, began)
			}
			r.Fence, r.Deadline = 1, began.Add(c.deadline)
			mayRaise := d.checkMayRaise(r.Fence) == nil
			for !d.isOverdue(r) {
				time.Sleep(stepPause)
			}
			if took := time.Since(began).Round(time.Second); took != c.lasts ||
				mayRaise != c.sawBegin {
				t.Errorf("%s: it lasts %v, and may raise the fence: %v", name, took, mayRaise)
			}
		})
	}
}
