package timing

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// electionRoundTrips is the least number of round trips in an election timeout.
	electionRoundTrips = 5
	// roundTripMax bounds what counts of a measurement. A longer one is a queue, not a distance.
	roundTripMax = time.Second
	// The round trip to a peer is the least of its last samples, which are sampleGap apart or more.
	// So a burst of delayed greetings changes nothing.
	samples   = 3
	sampleGap = wire.Instant(500 * time.Millisecond)
	// peerLifetime is how long a silent peer counts.
	peerLifetime = wire.Instant(5 * time.Second)
)

// Timers has the timers of one node. It measures round trips with the greetings that all nodes
// exchange each second. A nil *Timers has the defaults, and must not be given greetings.
type Timers struct {
	settings Settings
	// roundTrip is that to the farthest peer.
	roundTrip atomic.Int64
	// sync is that of SetSync.
	sync atomic.Int64

	mu    sync.Mutex
	peers map[kv.NodeID]*peer
}

type peer struct {
	// stamp and echo are those of its last greeting, which arrived at heardAt.
	stamp, echo, heardAt wire.Instant
	// roundTrips has the newest first. That one is the least since sampledAt.
	roundTrips [samples]time.Duration
	sampledAt  wire.Instant
	// least is the shortest round trip of all, 0 before the first.
	least time.Duration
}

// New returns the timers of a node that has measured nothing yet.
func New(s Settings) *Timers { return &Timers{settings: s, peers: map[kv.NodeID]*peer{}} }

// Settings returns the node's settings.
func (t *Timers) Settings() Settings {
	if t == nil {
		return Settings{}
	}
	return t.settings
}

// String describes the timers in effect.
func (t *Timers) String() string {
	heartbeat := HeartbeatTicks * t.Settings().Tick()
	return fmt.Sprintf("election %v, heartbeat %v", t.Election(), heartbeat)
}

// RoundTrip returns the measured round trip to the farthest peer, 0 if there is none.
func (t *Timers) RoundTrip() time.Duration {
	if t == nil {
		return 0
	}
	return time.Duration(t.roundTrip.Load())
}

// Distance returns a round trip that load does not lengthen: the shortest one that was ever
// measured to a peer, for which two thirds of the peers are no farther. The link of a few may have
// been saturated all the time.
func (t *Timers) Distance() time.Duration {
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []time.Duration
	for _, p := range t.peers {
		all = append(all, p.least)
	}
	if slices.Sort(all); len(all) == 0 {
		return 0
	}
	return all[len(all)*2/3]
}

// Election returns the election timeout: the setting, unless that is too short for the distance.
func (t *Timers) Election() time.Duration {
	return max(t.Settings().ElectionTimeout(), electionRoundTrips*t.RoundTrip())
}

// ElectionWith is Election for the distance to one peer.
func (t *Timers) ElectionWith(id kv.NodeID) time.Duration {
	election := t.Settings().ElectionTimeout()
	if t.Election() == election {
		return election
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[id]; p != nil {
		return max(election, electionRoundTrips*p.roundTrip())
	}
	return election
}

// SetSync sets how long the slowest log of the cluster that works takes to sync.
func (t *Timers) SetSync(d time.Duration) { t.sync.Store(int64(d)) }

// Voting returns the least time that an election needs. A vote may wait for a sync in progress, and
// then for its own.
func (t *Timers) Voting() time.Duration {
	if t == nil {
		return 0
	}
	return 3 * time.Duration(t.sync.Load())
}

// Duration stretches a timeout by as much as the election timeout exceeds its default.
func (t *Timers) Duration(d Timeout) time.Duration {
	election := t.Election()
	if election <= ElectionDefault {
		return time.Duration(d)
	}
	return time.Duration(float64(d) * float64(election) / float64(ElectionDefault))
}

// Of is Duration for the core's clock.
func (t *Timers) Of(d Timeout) wire.Instant { return wire.Instant(t.Duration(d)) }

// Beyond returns a time beyond the measured round trips of a linearizable read. It is for callers
// that have a fallback, and so do not wait for an election.
func (t *Timers) Beyond(d time.Duration) time.Duration { return d + 2*t.RoundTrip() }

// Stamp returns a greeting with the times from which its receiver learns the round trip.
func (t *Timers) Stamp(now wire.Instant, to kv.NodeID, g wire.Greeting) wire.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	g.Stamp = now
	if p := t.peers[to]; p != nil {
		g.Echo = p.stamp + now - p.heardAt
	}
	return wire.Message{Greeting: &g}
}

// Heard measures the round trip by a peer's greeting.
func (t *Timers) Heard(now wire.Instant, from kv.NodeID, g *wire.Greeting) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if g.Stamp != 0 {
		if t.peers[from] == nil {
			t.peers[from] = &peer{}
		}
		t.peers[from].heard(now, g)
	}
	var farthest time.Duration
	for id, p := range t.peers {
		if now-p.heardAt > peerLifetime {
			delete(t.peers, id)
			continue
		}
		farthest = max(farthest, p.roundTrip())
	}
	t.roundTrip.Store(int64(farthest))
}

func (p *peer) roundTrip() time.Duration { return slices.Min(p.roundTrips[:]) }

func (p *peer) heard(now wire.Instant, g *wire.Greeting) {
	if g.Stamp <= p.stamp && g.Echo != 0 && g.Echo <= p.echo {
		return // a copy, or it was overtaken
	}
	if p.stamp, p.heardAt, p.echo = g.Stamp, now, g.Echo; g.Echo == 0 {
		return
	}
	if now-p.sampledAt >= sampleGap {
		copy(p.roundTrips[1:], p.roundTrips[:])
		p.roundTrips[0], p.sampledAt = roundTripMax, now
	}
	p.roundTrips[0] = min(p.roundTrips[0], time.Duration(now-g.Echo))
	p.least = min(cmp.Or(p.least, roundTripMax), p.roundTrips[0])
}
