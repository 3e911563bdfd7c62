package placement

import (
	"testing"
	"time"
)

func TestPause(t *testing.T) {
	for name, c := range map[string]struct {
		shards             int
		last               Step
		moving             bool
		replaceAfter, want time.Duration
	}{
		"at rest":            {want: 10 * time.Second},
		"many shards":        {shards: 2000, want: 30 * time.Second},
		"moves go on":        {shards: 2000, moving: true, want: 3 * time.Second},
		"moves were planned": {shards: 2000, last: Step{Moves: []Move{{}}}, want: time.Second},
		"early replacement":  {replaceAfter: time.Minute, want: 6 * time.Second},
		"at least a second":  {replaceAfter: time.Second, want: time.Second},
	} {
		p, m := Planner{ReplaceAfter: c.replaceAfter}, Map{Shards: make([]Shard, c.shards)}
		if got := p.Pause(&m, &c.last, c.moving); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
