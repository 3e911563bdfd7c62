package follow

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestVerdict(t *testing.T) {
	const bound, unknown = "&{1 2}", "<nil>"
	for _, c := range []struct {
		obstacle  string
		forceable bool
		loss      string
		change    func(s *situation)
	}{
		{"", true, bound, func(*situation) {}},
		{"quorum", false, bound, func(s *situation) { s.nodes[0].Leads = false }},
		{"not finished", false, bound, func(s *situation) { s.record.Mode = wire.ModeCopying }},
		{"not finished", true, unknown, func(s *situation) {
			s.record = &record{Mode: wire.ModeCopying, Staged: 1, Generation: 2}
		}},
		{"taken over", true, unknown, func(s *situation) { s.record.Overtaken = true }},
		{"quota", true, bound, func(s *situation) { s.record.Full = true }},
		{"node m2: refused", true, bound, func(s *situation) {
			s.nodes[1].Name, s.nodes[1].Problems[taskLag] = "m2", "refused"
		}},
		{"alarm", true, bound, func(s *situation) { s.nodes[0].Problems[taskCheck] = "alarm" }},
		{"not used: e2", true, bound, func(s *situation) { s.nodes[1].Strays = []string{"e2"} }},
		{"behind", true, "&{60 2}", func(s *situation) { s.nodes[1].CurrentAge = nil }},
		{"caught up", true, unknown, func(s *situation) { s.nodes = []Facts{{Leads: true}} }},
		{"", true, "&{3 7}", func(s *situation) {
			s.tenants["a"] = &kv.Verdict{
				Promotable: true, Forceable: true, Loss: &kv.LossBound{Seconds: 3, Revisions: 5},
			}
		}},
		{"tenant 7: no copy; and 2 more", false, unknown, func(s *situation) {
			for i := range obstaclesMax + 2 {
				s.tenants[fmt.Sprint(i)] = &kv.Verdict{Obstacles: []string{"no copy"}}
			}
		}},
	} {
		s := situation{
			record: &record{Mode: wire.ModeFollowing}, tenants: map[string]*kv.Verdict{},
			nodes: []Facts{
				{Leads: true, Revision: 5, SourceRevision: 9, CurrentAge: new(time.Minute)},
				{Revision: 7, SourceRevision: 7, CurrentAge: new(time.Second)},
			},
		}
		c.change(&s)
		v := s.verdict()
		if v.Promotable != (c.obstacle == "") || v.Forceable != c.forceable ||
			!strings.Contains(strings.Join(v.Obstacles, "; "), c.obstacle) ||
			fmt.Sprint(v.Loss) != c.loss {
			t.Errorf("%q: %+v with the loss %v", c.obstacle, v, v.Loss)
		}
	}
}
