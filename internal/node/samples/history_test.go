package samples

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// pair is a cluster of the nodes 1 and 2.
type pair struct{ running sync.Map }

func (*pair) Answer(string, func([]byte) []byte) {}

func (p *pair) AskAll(_ context.Context, _ string, query []byte) (answers []meter.Answer) {
	for _, id := range []kv.NodeID{2, 1} {
		a := meter.Answer{Node: id, Err: kv.ErrTimeout}
		if h, ok := p.running.Load(id); ok {
			a.Data, a.Err = h.(*History).answer(query), nil
		}
		answers = append(answers, a)
	}
	return answers
}

func (p *pair) start(t *testing.T, id kv.NodeID) (h *History, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	h = New(id, p)
	p.running.Store(id, h)
	go h.Run(ctx, func(context.Context) Reading { return Reading{} })
	return h, func() {
		cancel()
		p.running.Delete(id)
	}
}

func TestHistoryOutlivesANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := func(h *History, after int64, first, secondMin, secondMax int) {
			t.Helper()
			nodes := h.Report(t.Context(), after).Nodes
			a, b := len(nodes[0].Samples), len(nodes[1].Samples)
			if a != first || b < secondMin || b > secondMax {
				t.Errorf("%d and %d samples, want %d and %d to %d",
					a, b, first, secondMin, secondMax)
			}
		}
		var p pair
		one, _ := p.start(t, 1)
		_, stop := p.start(t, 2)
		time.Sleep(10*time.Minute + time.Second)
		stop()
		time.Sleep(5 * time.Minute)
		want(one, 0, 90, 59, 60) // the last sample races with the last copy
		two, _ := p.start(t, 2)
		time.Sleep(20 * time.Second)
		want(two, 0, 92, 61, 62)
		time.Sleep(2 * time.Hour)
		want(one, 0, 360, 360, 360)
		want(one, time.Now().Unix()-31, 3, 3, 3)
	})
}

func TestAnswerUsesTheClockOfTheQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := new(pair).start(t, 1)
		time.Sleep(31 * time.Second)
		there := time.Now().Unix() - 1 + 7200
		query, _ := json.Marshal(question{2, there + 3, map[kv.NodeID]int64{1: there - 10}})
		want := fmt.Sprintf(`{"1":[{"time":%d}]}`, there)
		if got := string(h.answer(query)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
