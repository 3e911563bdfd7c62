package overview

import "github.com/miruvor/miruvor/internal/kv"

// downtime returns since when a node is down: the end of the last connection to it or, if no
// running process has had one, the start of the oldest.
func downtime(answers []Answer, node kv.NodeID) (best kv.Downtime) {
	for _, v := range answers {
		for _, n := range v.Status.Nodes {
			if n.ID == node && !n.DownSince.IsZero() && isMorePrecise(n.Downtime, best) {
				best = n.Downtime
			}
		}
	}
	return best
}

func isMorePrecise(a, b kv.Downtime) bool {
	switch {
	case b.DownSince.IsZero():
		return true
	case a.DownEarlier != b.DownEarlier:
		return b.DownEarlier
	case a.DownEarlier:
		return a.DownSince.Before(b.DownSince)
	}
	return a.DownSince.After(b.DownSince)
}
