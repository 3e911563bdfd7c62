package sim

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/shardrpc"
)

func TestEndlessEventFails(t *testing.T) {
	w := newWorld(1, nil)
	var failed atomic.Pointer[error]
	defer w.watchdog.start(50*time.Millisecond, func(err error) { failed.Store(&err) })()
	w.after(0, func() {
		for failed.Load() == nil {
		}
	})
	w.step()
	if text := (*failed.Load()).Error(); !strings.Contains(text, "TestEndlessEventFails.func") {
		t.Errorf("the failure lacks the stack: %s", text)
	}
}

func TestEndlessPassesFail(t *testing.T) {
	var advancing, resting, spinning passCounter
	const last = passesMax + 100*passesPerRecord
	records := func() int { return 100 }
	for i := range last + 1 {
		if advancing.spins(Time(i), true, records) || resting.spins(1, i%10 > 0, records) ||
			spinning.spins(1, true, records) != (i == last) {
			t.Fatalf("pass %d: %v, %v, %v", i, advancing, resting, spinning)
		}
	}
	c := newCluster(Random(1))
	c.build()
	stack := sampleStack(func() { shardrpc.New(shardrpc.Config{Map: &c.shards}) })
	if !strings.Contains(stack, "shardrpc.New") {
		t.Errorf("the stack is %s", stack)
	}
}
