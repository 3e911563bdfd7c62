package overview_test

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

func TestDowntime(t *testing.T) {
	since := func(second int64, earlier bool) kv.Downtime {
		return kv.Downtime{DownSince: time.Unix(second, 0), DownEarlier: earlier}
	}
	for name, test := range map[string]struct{ want, other kv.Downtime }{
		"one lost it later":   {since(20, false), since(10, false)},
		"one has restarted":   {since(10, false), since(20, true)},
		"both have restarted": {since(10, true), since(20, true)},
		"one does not tell":   {since(10, true), kv.Downtime{}},
	} {
		for first := range 2 {
			a := threeNodes()[:2]
			a[0].Status.Nodes[2].Connected, a[1].Status.Nodes[2].Connected = false, false
			a[first].Status.Nodes[2].Downtime = test.want
			a[1-first].Status.Nodes[2].Downtime = test.other
			if got := overview.Merge(a).Nodes[2].Downtime; got != test.want {
				t.Errorf("%s: got %v, want %v", name, got, test.want)
			}
		}
	}
}
