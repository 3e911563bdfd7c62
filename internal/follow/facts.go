package follow

import (
	"cmp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Facts are what one node has seen of a source. Nodes exchange them as JSON. They have ages instead
// of times, so clocks may differ.
type Facts struct {
	Node  kv.NodeID `json:"node"`
	Name  string    `json:"name,omitempty"`
	Leads bool      `json:"leads,omitempty"`
	// Endpoints is Config.Endpoints.
	Endpoints []string      `json:"endpoints,omitempty"`
	Problems  [tasks]string `json:"problems,omitzero"`
	Strays    []string      `json:"strays,omitempty"`

	// Generation is the history to which the next three fields refer.
	Generation     uint64      `json:"generation,omitempty"`
	Revision       kv.Revision `json:"revision,omitempty"`
	SourceRevision kv.Revision `json:"source_revision,omitempty"`
	// CurrentAge is how long ago the follower had all of the source, nil if the node does not know.
	CurrentAge *time.Duration `json:"current_age_ns,omitempty"`

	// SeesSource means that the old source of a primary answers. Renewed counts the leases that
	// clients still renew there.
	SeesSource bool `json:"sees_source,omitempty"`
	Renewed    int  `json:"renewed,omitempty"`
	// Denied means that it answers with ErrDenied.
	Denied bool `json:"denied,omitempty"`
}

// FactsPause is the time between two exchanges of facts.
const FactsPause = pollPause / 2

// Facts returns this node's facts, and whether it needs those of the others. It does not block.
func (s *Store) Facts() (f Facts, needed bool) {
	r, p := s.known.Load(), &s.progress
	f = Facts{
		Node: s.Standing().Node, Name: s.cfg.NodeName, Leads: s.leads(), Endpoints: s.cfg.Endpoints,
	}
	p.update(func() {
		f.Problems, f.Strays, f.Generation = p.problems, p.status.Strays, p.generation
		f.Revision, f.SourceRevision = p.status.Revision, p.status.SourceRevision
		f.SeesSource, f.Denied, f.Renewed = p.seesSource, p.denied, p.renewed
		if at := s.limitByCatalog(p.currentAt); !at.IsZero() {
			f.CurrentAge = new(s.since(at))
		}
	})
	return f, r != nil && (r.observes() || !r.Mode.TakesWrites() && len(s.endpoints(r)) > 0)
}

// Awake yields the Store of a cluster, and those of its tenants that are not idle. No other needs
// facts.
func (s *Store) Awake(yield func(kv.ShardID, *Store) bool) {
	if yield(kv.DefaultTenant, s) {
		s.awake.Range(func(t, _ any) bool { return yield(t.(*Store).tenant.Shard(), t.(*Store)) })
	}
}

// Hear replaces the facts of the other nodes by answers that were asked for at a time. It keeps
// the slice, which may have this node's too.
func (s *Store) Hear(answers []Facts, askedAt time.Time) {
	s.progress.update(func() { s.progress.heard, s.progress.heardAt = answers, askedAt })
}

// situation collects the latest facts, without those of tenants. It does not block.
func (s *Store) situation(r *record) situation {
	own, _ := s.Facts()
	nodes, p := []Facts{own}, &s.progress
	p.update(func() {
		for _, f := range p.heard {
			if f.CurrentAge != nil {
				f.CurrentAge = new(*f.CurrentAge + s.since(p.heardAt))
			}
			if f.Node != own.Node && s.since(p.heardAt) < lagMax {
				nodes = append(nodes, f)
			}
		}
	})
	slices.SortFunc(nodes, func(a, b Facts) int { return cmp.Compare(a.Node, b.Node) })
	return situation{record: r, nodes: nodes}
}

// verdict returns that of a follower with its tenants. It does not block.
func (s *Store) verdict(r *record) *kv.Verdict {
	all := s.situation(r)
	all.tenants, _ = s.tenantVerdicts()
	return all.verdict()
}
