package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// mergeStandbys keeps the last poll of each standby.
func mergeStandbys(a, b []kv.Standby) []kv.Standby {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b kv.Standby) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.AgeSeconds, b.AgeSeconds))
	})
	return slices.CompactFunc(all, func(a, b kv.Standby) bool { return a.Cluster == b.Cluster })
}

// StandbysText returns a line for each standby.
func (t *View) StandbysText() string {
	var text strings.Builder
	for _, s := range t.Standbys {
		fmt.Fprintf(&text, "standby %v at %s: ", s.Cluster, s.Address)
		switch lag := time.Duration(s.LagSeconds*1000) * time.Millisecond; {
		case s.Silent:
			fmt.Fprintf(&text, "silent for %v\n", time.Duration(s.AgeSeconds)*time.Second)
		case s.Promotable:
			fmt.Fprintf(&text, "%s, lag %v, could be promoted\n", s.State, lag)
		default:
			fmt.Fprintf(&text, "%s, can't be promoted now; see its status\n", s.State)
		}
	}
	return text.String()
}
