package follow

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

type firstNode struct{ Node }

func (firstNode) Standing() kv.Standing { return kv.Standing{Node: 1} }

func TestPromotionHeedsOtherNodes(t *testing.T) {
	for text, other := range map[string]Facts{
		"not used: e2": {Strays: []string{"e2"}},
		"refused":      {Problems: [tasks]string{taskLag: "refused"}},
		"alarm":        {Problems: [tasks]string{taskCheck: "alarm"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := New(firstNode{}, Config{Runtime: sched.RealTime{}})
			s.known.Store(&record{Mode: wire.ModeFollowing})
			hear := func() { s.Hear([]Facts{other}, time.Now()) }
			hear()
			time.AfterFunc(checkPause, hear)
			err := s.awaitVerdict(t.Context())
			if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %v", text, err)
			}
			time.AfterFunc(pollPause, func() { s.Hear(nil, time.Now()) })
			if err := s.awaitVerdict(t.Context()); err != nil {
				t.Errorf("%s has ended: %v", text, err)
			}
		})
	}
}
