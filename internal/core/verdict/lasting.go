package verdict

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// lastingMin is how long a finding must last to be an event. Elections and starts take less.
const lastingMin = wire.Instant(8 * time.Second)

// Lasting follows a series of verdicts, and tells when findings of Kinds begin and end. The nodes
// tell that of the other kinds themselves. The zero value has seen no verdict.
type Lasting struct {
	// since has the time at which each current finding was first seen.
	since map[subject]wire.Instant
	// begun has those of them that Update has returned.
	begun health.Findings
}

// subject tells findings apart. Their words may change while they last.
type subject struct {
	kind kv.FindingKind
	node kv.NodeID
}

// Update takes the next verdict. It returns the findings that have now lasted long enough to be
// told, and those that were told and have ended.
func (l *Lasting) Update(now wire.Instant, v *Verdict) (begun, ended health.Findings) {
	since := map[subject]wire.Instant{}
	var lasting health.Findings
	for _, f := range v.Findings {
		key := subject{f.Kind, f.Node}
		if _, isRepeated := since[key]; isRepeated || !slices.Contains(kinds, f.Kind) {
			continue
		}
		first, isKnown := l.since[key]
		if !isKnown {
			first = now
		}
		since[key] = first
		if now-first >= lastingMin {
			lasting = append(lasting, f)
		}
	}
	slices.SortFunc(lasting, kv.Finding.Compare)
	begun, ended = lasting.Without(l.begun), l.begun.Without(lasting)
	l.since, l.begun = since, lasting
	return begun, ended
}
