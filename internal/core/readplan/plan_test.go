package readplan

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestFor(t *testing.T) {
	var (
		get       = kv.RangeRequest{Range: kv.PointRange([]byte("a")), WantCount: true}
		list      = kv.RangeRequest{}
		first     = kv.RangeRequest{Limit: 1}
		page      = kv.RangeRequest{Limit: 100, WantCount: true}
		count     = kv.RangeRequest{CountOnly: true}
		hold      = kv.RangeRequest{Hold: true}
		stale     = kv.RangeRequest{Serializable: true}
		empty     = kv.RangeRequest{Range: kv.Range{End: []byte{}}}
		emptyPast = kv.RangeRequest{Range: empty.Range, Revision: 5}
	)
	for _, c := range []struct {
		name  string
		req   kv.RangeRequest
		state State
		want  Plan
	}{
		{"serializable", stale, State{Oracle: true}, Local},
		{"serializable, on the leader", stale, State{Leads: true}, Local},
		{"serializable, cut off", stale, State{Lagging: true, Unclosed: true}, Local},

		{"one shard: get", get, State{SelfSequenced: true}, Leader},
		{"one shard: long value", get, State{SelfSequenced: true, LongValues: true}, ReadIndex},
		{"one shard: first key", first, State{SelfSequenced: true}, Leader},
		{"one shard: count", count, State{SelfSequenced: true}, Leader},
		{"one shard: list", list, State{SelfSequenced: true}, ReadIndex},
		{"one shard: no keys", empty, State{SelfSequenced: true}, ReadIndex},
		{"one shard: hold", hold, State{SelfSequenced: true}, Leader},
		{"one shard: on the leader", list, State{SelfSequenced: true, Leads: true}, Leader},
		{"one shard: lagging", list, State{SelfSequenced: true, Lagging: true}, Leader},
		{"one shard: unavailable", list, State{SelfSequenced: true, Unavailable: true}, Leader},

		{"no keys", empty, State{Oracle: true}, OracleOnly},
		{"no keys, in the past", emptyPast, State{Oracle: true}, Closed},
		{"closed: get", get, State{Oracle: true}, Closed},
		{"closed: count", count, State{Oracle: true}, Closed},
		{"closed: hold", hold, State{Oracle: true}, Leader},
		{"closed: on the leader", get, State{Oracle: true, Leads: true}, Leader},
		{"closed: lagging", get, State{Oracle: true, Lagging: true}, Closed},
		{"closed: unavailable", get, State{Oracle: true, Unavailable: true}, Leader},
		{"unclosed: get", get, State{Oracle: true, Unclosed: true}, Leader},
		{"unclosed: long", get, State{Oracle: true, Unclosed: true, LongValues: true}, Closed},
		{"unclosed: list", list, State{Oracle: true, Unclosed: true}, Closed},
		{"unclosed: lagging", list, State{Oracle: true, Unclosed: true, Lagging: true}, Leader},

		{"counting: get", get, State{Oracle: true, Counting: true}, Closed},
		{"counting: list", list, State{Oracle: true, Counting: true}, Closed},
		{"counting: page", page, State{Oracle: true, Counting: true}, Leader},
		{"counting: count", count, State{Oracle: true, Counting: true}, Leader},

		{"old sender", list, State{}, Leader},
		{"old replica", list, State{Oracle: true, SelfSequenced: true, Unclosed: true}, ReadIndex},
	} {
		if got := For(&c.req, c.state); got != c.want {
			t.Errorf("%s: plan %d, want %d", c.name, got, c.want)
		}
	}
}
