package health

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// Interval is the time between two rounds of a Monitor, TickInterval between two ticks.
	Interval     = time.Second
	TickInterval = Interval / 10
	// longProbeBytes is more than a jumbo frame.
	longProbeBytes = 10 << 10
)

// Monitor keeps one node's facts, and the reports of the others. Calls must not overlap.
type Monitor struct {
	self    kv.NodeID
	facts   Facts
	roundAt wire.Instant
	pauses  pauseMeter
	disks   [diskCount]diskMeter
	links   map[kv.NodeID]*linkMeter
}

// Member is a node of the cluster, as the transport sees it.
type Member struct {
	Node kv.NodeID
	Name string
	// Connected is true if there is a connection to it, Relayed if that is a detour.
	Connected, Relayed bool
	// Connects counts the connections, Sent and Lost the packets of the current one.
	Connects   uint64
	Sent, Lost int64
	// Queued is true while they wait for a saturated link.
	Queued bool
	// Stalls counts the last handshakes that have timed out, while short packets passed.
	Stalls int
}

// Measured is the input of a round.
type Measured struct {
	// Members includes the node itself.
	Members []Member
	Disks   [diskCount]Writes
	Room    Room
	// Stuck is the longest time since one of the workers began a pass.
	Stuck time.Duration
	// Election is the election timeout in effect.
	Election time.Duration
}

// Probe asks a node for its facts.
type Probe struct {
	To     kv.NodeID
	SentAt wire.Instant
	// Long is true if it also tests whether long packets pass.
	Long bool
}

// Padding returns the bytes to send with the probe. They are random, or a link that compresses
// would make one short packet of them.
func (p Probe) Padding() []byte {
	if !p.Long {
		return nil
	}
	padding := make([]byte, longProbeBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(padding) // it never fails
	return padding
}

// NewMonitor returns the monitor of a process that starts.
func NewMonitor(now wire.Instant, self kv.NodeID) *Monitor {
	return &Monitor{
		self: self, facts: Facts{Started: now}, roundAt: now, links: map[kv.NodeID]*linkMeter{},
		pauses: pauseMeter{tickedAt: now, resumedAt: now},
	}
}

// Tick tells that the process runs. It reports whether a round is due.
func (m *Monitor) Tick(now wire.Instant) bool {
	m.pauses.tick(now)
	return time.Duration(now-m.roundAt) > Interval-TickInterval/2 // the last one may have been late
}

// Facts returns the facts of the last round.
func (m *Monitor) Facts() Facts { return m.facts }

// Round updates the facts, and returns the probes to send.
func (m *Monitor) Round(now wire.Instant, in *Measured) (probes []Probe) {
	m.roundAt = now
	m.facts = Facts{
		Started: m.facts.Started, Paused: m.pauses.round(), Stuck: m.pauses.limit(in.Stuck),
		Room: in.Room, Late: m.pauses.lateness(),
	}
	for i, writes := range in.Disks {
		if in.Room >= RoomSpent { // a write that waits for space does not show a slow disk
			writes = Writes{}
		}
		m.facts.Disks[i] = m.disks[i].round(writes, &m.pauses)
	}
	known := m.links
	m.links = map[kv.NodeID]*linkMeter{}
	for _, to := range in.Members {
		if to.Node == m.self {
			continue
		}
		l := known[to.Node]
		if l == nil {
			l = &linkMeter{}
		}
		m.links[to.Node] = l
		p := Probe{To: to.Node, SentAt: now, Long: l.round(to)}
		if to.Connected {
			probes = append(probes, p)
		}
		m.addLink(now, to.Node, l)
	}
	return probes
}

func (m *Monitor) addLink(now wire.Instant, to kv.NodeID, l *linkMeter) {
	if l.steady >= steadyRounds {
		m.facts.Hears = append(m.facts.Hears, to)
	}
	link := Link{To: to, Fault: l.fault(), Slow: l.slow, Queued: l.queued >= queuedRounds}
	link.Restarts, link.Crashes = l.restarts.goesOn(now)
	if link != (Link{To: to}) {
		m.facts.Links = append(m.facts.Links, link)
	}
}

// Answered takes the answer to a probe. facts is nil if the node is still starting.
func (m *Monitor) Answered(now wire.Instant, p Probe, facts *Facts) {
	if l := m.links[p.To]; l != nil {
		l.answered(now, p, facts)
	}
}

// Cluster returns the input of Find after a round. own is Facts, with what the caller adds.
func (m *Monitor) Cluster(in *Measured, own Facts) *Cluster {
	c := &Cluster{Self: m.self, Election: in.Election}
	for _, node := range in.Members {
		r := Report{Node: node.Node, Name: node.Name}
		if l := m.links[node.Node]; l == nil {
			r.Facts = &own
		} else if l.isMissing() {
			r.Missing, r.Connected, r.Failure = true, l.ignored > outageRounds, l.failure.Reason
			if l.facts != nil {
				r.Freezes, r.Damage = l.facts.Paused >= starvedMin, l.facts.Data.Damage
			}
		} else {
			r.Facts, r.Smooth = l.facts, l.works && l.outages.repeats(1) == 0
			r.Failure = l.failure.Reason
		}
		c.Reports = append(c.Reports, r)
	}
	slices.SortFunc(c.Reports, func(a, b Report) int { return cmp.Compare(a.Node, b.Node) })
	return c
}
