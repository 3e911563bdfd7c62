package health

import (
	"cmp"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Links count rounds, not time, so a node that was paused does not blame its peers.
const (
	// After outageRounds without an answer a probe is lost, after missingRounds the report missing.
	outageRounds  = 4
	missingRounds = 6
	// steadyRounds of answers show that a node is back for all that can reach it.
	steadyRounds = 5
	// longRounds is the interval of long probes. One that is lost is repeated sooner.
	longRounds = 10
	// relayedRounds is the age at which a detour is a fault. A node that starts may get one.
	relayedRounds = 10
	// A link is lossy if it has lost lossyPercent of its packets, spread over lossyRounds.
	lossyRounds, lossyPercent = 5, 3
	// A round trip is slow if it takes slowerBy more than twice the usual time. After usualRounds
	// that is the usual time.
	slowerBy    = 150 * time.Millisecond
	usualRounds = 600
	// A link is saturated once its packets have waited for queuedRounds.
	queuedRounds = 60
)

// Link is what is wrong between a node and one of its peers.
type Link struct {
	To kv.NodeID `json:"to"`
	// Fault is one of linkFaults, or empty.
	Fault kv.FindingKind `json:"fault,omitzero"`
	// Slow counts the last round trips that were all slow.
	Slow int `json:"slow,omitzero"`
	// Queued is true if its packets have waited for queuedRounds.
	Queued bool `json:"queued,omitzero"`
	// Restarts is true if the peer keeps restarting, and Crashes if it has crashed each time.
	Restarts bool `json:"restarts,omitzero"`
	Crashes  bool `json:"crashes,omitzero"`
}

// linkMeter probes one process of a peer.
type linkMeter struct {
	facts    *Facts
	restarts restartMeter
	failure  Failure
	// last is the input of the last round.
	last Member
	// These count rounds: since the last answer, those of them with a connection, since the last
	// connection, with the same one, with answers, with a detour, and with a queue.
	unheard, ignored, unconnected, lasted, steady, relayed, queued int
	// outages has 1 for each round in which one began. works is false until its end.
	outages    window[int64]
	works      bool
	sent, lost window[int64]
	long       longProbes
	// usual is the shortest round trip, and slow is Link.Slow.
	usual time.Duration
	slow  int
}

// streak counts the consecutive times that something holds.
func streak(count *int, holds bool) {
	if *count++; !holds {
		*count = 0
	}
}

// round reports whether the next probe is a long one.
func (m *linkMeter) round(to Member) (long bool) {
	streak(&m.steady, m.works && m.unheard <= 1)
	streak(&m.relayed, to.Relayed)
	streak(&m.queued, to.Queued)
	streak(&m.unconnected, !to.Connected)
	if to.Connected || to.Stalls > 0 {
		m.ignored++
	} else if m.unconnected >= outageRounds {
		m.ignored, m.long.stalled = 0, 0
	}
	isSame := to.Connected && to.Connects == m.last.Connects
	m.outages.push(0)
	if m.works && (!isSame || m.unheard >= outageRounds) {
		m.outages[0], m.works = 1, false
	}
	if !isSame {
		if m.lasted > 0 && m.unheard > m.lasted {
			m.long.stalled++
		}
		m.last = to
	}
	streak(&m.lasted, isSame)
	m.sent.push(max(to.Sent-m.last.Sent, 0))
	if m.lost.push(to.Lost - m.last.Lost); to.Queued && m.lost[0] > 0 {
		m.lost[0] = 0 // that is how TCP finds the rate; another leader would lose as many
	}
	if to.Queued && isSame {
		m.long.lost = 0 // it waits behind other messages
	}
	m.last = to
	m.unheard++
	return m.long.round(isSame && m.unheard == 1)
}

func (m *linkMeter) answered(now wire.Instant, p Probe, facts *Facts) {
	if facts == nil || m.facts == nil { // without facts, a restart looks like an outage
		m.outages, m.usual = window[int64]{}, 0
	} else if facts.Started != m.facts.Started {
		*m = linkMeter{restarts: m.restarts, failure: m.failure, last: m.last}
		m.restarts.add(now)
	}
	if facts == nil || facts.Started != m.failure.Started {
		m.failure = Failure{}
	}
	m.restarts[0].crashed = facts != nil && facts.Crashed // a process learns that after its start
	m.facts, m.unheard, m.ignored, m.works = facts, 0, 0, true
	if p.Long {
		m.long.pending, m.long.lost, m.long.stalled = false, 0, 0
		return
	}
	took := max(time.Duration(now-p.SentAt), 1)
	if m.usual = min(cmp.Or(m.usual, took), took); m.slow >= usualRounds {
		m.usual = took
	}
	streak(&m.slow, took >= 2*m.usual+slowerBy)
}

func (m *linkMeter) isMissing() bool { return m.unheard >= missingRounds }

func (m *linkMeter) fault() kv.FindingKind {
	switch {
	case m.long.lost >= repeatsMin, m.long.stalled >= repeatsMin,
		m.last.Stalls >= repeatsMin && (m.last.Relayed || !m.last.Connected):
		return LinkMTU
	case m.outages.repeats(1) >= repeatsMin:
		return LinkUnstable
	case m.isMissing() && min(m.queued, m.lasted) < missingRounds, m.relayed >= relayedRounds:
		return LinkBroken
	case m.lost.repeats(1) >= lossyRounds && 100*m.lost.sum() >= lossyPercent*m.sent.sum():
		return LinkUnstable
	}
	return ""
}

// longProbes finds out whether a link that carries short messages carries long ones too.
type longProbes struct {
	// age is that of the last one in rounds, and lost counts those that were lost in a row.
	age, lost int
	pending   bool
	// stalled counts the connections since the last answer to one that passed their handshake, and
	// then no probe. Under load a long message comes first, and holds up all others.
	stalled int
}

// round reports whether one is due. shortPassed tells that the last probe was answered.
func (p *longProbes) round(shortPassed bool) bool {
	if p.age++; p.pending && p.age >= outageRounds {
		p.pending = false
		p.lost++
	}
	inDoubt := p.lost > 0 && p.lost < repeatsMin
	if p.pending || !shortPassed || p.age < longRounds && !inDoubt {
		return false
	}
	p.age, p.pending = 0, true
	return true
}
