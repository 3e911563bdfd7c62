package verdict

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestOutage(t *testing.T) {
	m := &placement.Map{
		System: placement.Shard{Epoch: 1, Nodes: []kv.NodeID{1, 2, 3}},
		Nodes:  []placement.Node{{ID: 1, Name: "a"}, {ID: 2, Name: "b"}, {ID: 3, Name: "c"}},
	}
	one := Outage{Map: m, Runs: func(id kv.NodeID) bool { return id != 3 }}
	two := Outage{Map: m, Runs: func(id kv.NodeID) bool { return id == 1 }}
	for _, c := range []struct {
		got, cause error
		want       string // "" for the cause alone
	}{
		{two.ExplainWait(kv.ErrTimeout, []kv.NodeID{1, 2}), kv.ErrTimeout, "b does not answer;"},
		{one.ExplainWait(kv.ErrTimeout, []kv.NodeID{1, 2}), kv.ErrTimeout, ""},
		{two.ExplainWait(kv.ErrInvalid, []kv.NodeID{1, 2}), kv.ErrInvalid, ""},
		{one.ExplainNoMajority(kv.ErrNoLeader, 3), kv.ErrNoLeader, ""},
		{two.ExplainNoMajority(kv.ErrNoLeader, 3), kv.ErrNoLeader, "no node can be removed"},
		// A leader that has just lost its quorum has the removal in its log.
		{two.ExplainNoMajority(kv.ErrUncertain, 3), kv.ErrUncertain, "may still be made"},
	} {
		if !errors.Is(c.got, c.cause) || !strings.Contains(c.got.Error(), c.want) ||
			c.want == "" && c.got.Error() != c.cause.Error() {
			t.Errorf("%v, want %v with %q", c.got, c.cause, c.want)
		}
	}
}
