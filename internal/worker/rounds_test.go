package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
)

var oneShard = placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}

// submitPuts submits so many puts for one pass.
func (s *scene) submitPuts(count int) {
	for i := range count - 1 {
		req := put(fmt.Sprint(i))
		s.lastID++
		req.ID, req.Deadline = s.lastID, s.now+5e9
		s.worker.Submit(s.now, req)
	}
	s.submit(put("last"))
}

// TestRounds: after a round of several writes, the next ones are proposed together.
func TestRounds(t *testing.T) {
	const many = roundWritesLeast
	get := Request{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("a"))}}
	for name, c := range map[string]struct {
		first int
		then  func(s *scene)
		// saves is how many are pending after the first round, two single puts, and then.
		saves int
	}{
		"few writes hold nothing":  {many - 1, func(*scene) {}, 3},
		"many hold the next ones":  {many, func(*scene) {}, 1},
		"until they are committed": {many, func(s *scene) { s.save(); s.pass() }, 1},
		"or take too long":         {many, func(s *scene) { s.now += roundMax; s.pass() }, 2},
		"or are enough":            {many, func(s *scene) { s.submitPuts(roundWritesEnough) }, 2},
		"or a read comes":          {many, func(s *scene) { s.submit(get) }, 2},
	} {
		for _, layout := range []placement.Layout{oneShard, alone} {
			s := newScene(t, 1, layout)
			s.wait(time.Second)
			s.slow = true
			s.submitPuts(c.first)
			s.submitPuts(1)
			s.submitPuts(1)
			c.then(s)
			if len(s.saves) != c.saves {
				t.Errorf("%s, %d shards: %d saves, want %d", name, layout.Shards, len(s.saves),
					c.saves)
			}
			s.slow = false
			s.pass()
			if calls := s.worker.Load().Calls; calls > 0 {
				t.Errorf("%s, %d shards: %d calls are left", name, layout.Shards, calls)
			}
			s.close()
		}
	}
}
