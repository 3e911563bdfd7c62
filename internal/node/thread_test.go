package node

import (
	"testing"
	"testing/synctest"

	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// When a caller learns that alarms have changed, the node already knows the change.
func TestStandingPrecedesReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{resources: &resources{measured: newMeasured()}}
		reply := make(chan worker.Reply)
		th := newThread(n, 0)
		th.waiting[1] = &waiter{ch: reply}
		raised := []kv.Alarm{{Node: 1, Kind: kv.AlarmNoSpace}}
		go th.carryOut(&worker.Effects{
			Replies: []worker.Reply{{ID: 1}},
			System:  &worker.SystemState{Alarms: raised},
		})
		synctest.Wait() // it is about to answer
		if len(n.alarms()) != 1 {
			t.Error("it answers before the node knows of the alarm")
		}
		<-reply
	})
}
