package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Interval is the time between two rounds of a Monitor.
const Interval = time.Second

// missingRounds is the number of rounds without an answer after which a report is missing.
const missingRounds = 5

// Monitor keeps one node's facts, and the reports of the others. Calls must not overlap.
type Monitor struct {
	self  kv.NodeID
	facts Facts
	links map[kv.NodeID]*link
}

type link struct {
	facts   *Facts
	unheard int
}

// Member is a node of the cluster, as the transport sees it.
type Member struct {
	Node      kv.NodeID
	Name      string
	Connected bool
	// Old is true if it runs a release that must not be probed.
	Old bool
}

// Measured is the input of a round.
type Measured struct {
	// Members includes the node itself.
	Members []Member
	// Election is the election timeout in effect.
	Election time.Duration
}

// Probe asks a node for its facts.
type Probe struct {
	To     kv.NodeID
	SentAt wire.Instant
}

// NewMonitor returns the monitor of a process that starts.
func NewMonitor(now wire.Instant, self kv.NodeID) *Monitor {
	return &Monitor{self: self, facts: Facts{Started: now}, links: map[kv.NodeID]*link{}}
}

// Facts returns the facts of the last round.
func (m *Monitor) Facts() Facts { return m.facts }

// Round updates the facts, and returns the probes to send.
func (m *Monitor) Round(now wire.Instant, in *Measured) (probes []Probe) {
	links := map[kv.NodeID]*link{}
	for _, to := range in.Members {
		if to.Node == m.self {
			continue
		}
		l := cmp.Or(m.links[to.Node], &link{})
		links[to.Node] = l
		if l.unheard++; to.Connected && to.Old {
			*l = link{}
		} else if to.Connected {
			probes = append(probes, Probe{To: to.Node, SentAt: now})
		}
	}
	m.links = links
	return probes
}

// Answered takes the answer to a probe. facts is nil if the node's release reports none.
func (m *Monitor) Answered(now wire.Instant, p Probe, facts *Facts) {
	if l := m.links[p.To]; l != nil {
		*l = link{facts: facts}
	}
}

// Cluster returns the input of Find after a round. own is Facts, with what the caller adds.
func (m *Monitor) Cluster(in *Measured, own Facts) *Cluster {
	c := &Cluster{Self: m.self, Election: in.Election}
	for _, node := range in.Members {
		r := Report{Node: node.Node, Name: node.Name, Connected: node.Connected}
		if l := m.links[node.Node]; l == nil {
			r.Facts = &own
		} else if r.Missing = l.unheard > missingRounds; !r.Missing {
			r.Facts = l.facts
		}
		c.Reports = append(c.Reports, r)
	}
	slices.SortFunc(c.Reports, func(a, b Report) int { return cmp.Compare(a.Node, b.Node) })
	return c
}
