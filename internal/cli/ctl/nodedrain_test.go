package ctl

import (
	"errors"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestDrainIsCalledOff(t *testing.T) {
	for _, drained := range []bool{true, false} {
		watch := drainWatch{node: &kv.NodeStatus{ID: 2, Drained: drained}}
		view, now := viewWith(2, 2), time.Now()
		// One view may come from an old map. Two in a row don't.
		for i, agrees := range []bool{false, true, true, false, false} {
			view.Nodes[1].Drained = drained == agrees
			if err := watch.calledOff(&view, now); errors.Is(err, errCalledOff) != (i == 4) {
				t.Errorf("drained %v, view %d: %v", drained, i, err)
			}
			now = now.Add(oldMapMax)
		}
	}
}
