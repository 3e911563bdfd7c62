package follow

import (
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// A standby that polls no more is listed as silent, and forgotten after a day.
	standbySilence = 10 * time.Second
	standbyMemory  = 24 * time.Hour
	standbysMax    = 16
)

// standbys has the last poll that this node has got from each standby, the oldest first.
type standbys struct {
	mu    sync.Mutex
	polls []standbyPoll
}

type standbyPoll struct {
	kv.Standby
	at time.Time
}

func (all *standbys) note(from kv.Standby, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	rest := slices.DeleteFunc(all.polls, func(p standbyPoll) bool {
		return p.Cluster == from.Cluster
	})
	all.polls = append(rest[max(len(rest)+1-standbysMax, 0):], standbyPoll{from, now})
}

// forget drops the standby that has raised a fence.
func (all *standbys) forget(f fenceID) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.polls = slices.DeleteFunc(all.polls, func(p standbyPoll) bool { return f.isOf(p.Cluster) })
}

func (all *standbys) list(now time.Time) (list []kv.Standby) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, p := range all.polls {
		if age := now.Sub(p.at); age < standbyMemory {
			p.AgeSeconds, p.Silent = age.Seconds(), age > standbySilence
			p.Promotable = p.Promotable && !p.Silent
			list = append(list, p.Standby)
		}
	}
	return list
}
