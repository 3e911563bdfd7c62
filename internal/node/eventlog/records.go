package eventlog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/event"
)

const (
	// kindMax is how many records of each kind are kept. Up to trimSlack more are, for a while.
	kindMax   = 500
	trimSlack = 100
	// runsMax is the number of runs from which on those without records are forgotten.
	runsMax = 1000
	// skewMax is how much the times of two nodes may differ before one is corrected.
	skewMax = time.Second
)

// runID identifies a process. It is random, since a reverted directory would repeat a counter.
type runID uint64

// record is an event as one node saw it. It is stored and sent as JSON.
type record struct {
	Run    runID  `json:"run"`
	Number uint64 `json:"number"`
	// By has recorded it.
	By      string `json:"by"`
	Subject string `json:"subject,omitempty"`
	// Uptime is the monotonic time since the run began.
	Uptime time.Duration `json:"uptime"`
	// Corrected means that Time is the majority's, and not that of the node's wrong clock.
	Corrected bool `json:"corrected,omitempty"`
	Content

	// arrival counts the records that this process has added.
	arrival uint64
}

// subject returns what the record reports on, "" if only one node can report it.
func (r *record) subject() string {
	if r.Subject == "" {
		return ""
	}
	return r.Kind + r.Subject + r.Details["shard"] + "/" + r.Details["tenant"]
}

// isOfHealth reports whether the record is about a node or a finding.
func (r *record) isOfHealth() bool {
	return r.Kind == event.Node.Value.String() || r.Kind == event.Finding.Value.String()
}

// progress has the highest number of each run.
type progress map[runID]uint64

// records is a bounded set of records.
type records struct {
	// list is in the order of arrival.
	list     []record
	arrivals uint64
	// seen includes the records that were dropped, so that they do not come back.
	seen   progress
	counts map[string]int
}

func newRecords() records { return records{seen: progress{}, counts: map[string]int{}} }

// add ignores a record that it has seen.
func (s *records) add(r record) {
	if r.Number <= s.seen[r.Run] {
		return
	}
	if r.Corrected {
		s.correctBefore(&r)
	}
	s.arrivals++
	r.arrival = s.arrivals
	s.list, s.seen[r.Run] = append(s.list, r), r.Number
	if s.counts[r.Kind]++; s.counts[r.Kind] > kindMax+trimSlack {
		s.trim(r.Kind)
	}
}

// correctBefore corrects what a node recorded before it knew that its clock is wrong.
func (s *records) correctBefore(right *record) {
	for i := len(s.list) - 1; i >= 0; i-- {
		r := &s.list[i]
		if r.Run != right.Run {
			continue
		}
		at := right.Time.Add(r.Uptime - right.Uptime)
		if r.Corrected || r.Time.Sub(at).Abs() <= skewMax {
			return
		}
		r.Time, r.Corrected = at, true
	}
}

// trim leaves kindMax records of a kind. Half of them are the newest. For the other half the
// messages take turns, and within a message the users and nodes. So rare ones stay longest.
func (s *records) trim(kind string) {
	var newestFirst []*record
	for i := len(s.list) - 1; i >= 0; i-- {
		if s.list[i].Kind == kind {
			newestFirst = append(newestFirst, &s.list[i])
		}
	}
	older := newestFirst[kindMax/2:]
	takeTurns(older, func(r *record) string { return cmp.Or(r.subject(), r.Message+r.User+r.Node) })
	takeTurns(older, func(r *record) string {
		if r.Subject != "" {
			return r.Details["finding"] // a begin must not outlast its end
		}
		return r.Message
	})
	dropped := map[uint64]bool{}
	for _, r := range newestFirst[kindMax:] {
		dropped[r.arrival] = true
	}
	s.list = slices.DeleteFunc(s.list, func(r record) bool { return dropped[r.arrival] })
	s.counts[kind] = kindMax
	if len(s.seen) > runsMax {
		s.forgetRuns()
	}
}

// takeTurns puts the first record of each class first, then the second of each, and so on.
func takeTurns(list []*record, classOf func(*record) string) {
	counts, turn := map[string]int{}, map[*record]int{}
	for _, r := range list {
		class := classOf(r)
		counts[class]++
		turn[r] = counts[class]
	}
	slices.SortStableFunc(list, func(a, b *record) int { return turn[a] - turn[b] })
}

func (s *records) forgetRuns() {
	kept := map[runID]bool{}
	for i := range s.list {
		kept[s.list[i].Run] = true
	}
	maps.DeleteFunc(s.seen, func(run runID, _ uint64) bool { return !kept[run] })
}

// lastStartOrStop returns the message with which a node has last recorded its start or its stop,
// "" if there is none.
func (s *records) lastStartOrStop(node string) string {
	for _, r := range slices.Backward(s.list) {
		isOwn := r.By == node && r.Kind == event.Node.Value.String()
		if isOwn && (r.Message == event.Started || strings.HasPrefix(r.Message, event.Stops)) {
			return r.Message
		}
	}
	return ""
}

// beyond returns the first records that another node lacks.
func (s *records) beyond(seen progress, most int) (page []record) {
	for i := 0; i < len(s.list) && len(page) < most; i++ {
		if r := &s.list[i]; r.Number > seen[r.Run] {
			page = append(page, *r)
		}
	}
	return page
}

// after returns a copy of the records that came after an arrival.
func (s *records) after(arrival uint64) []record {
	i := len(s.list)
	for i > 0 && s.list[i-1].arrival > arrival {
		i--
	}
	return slices.Clone(s.list[i:])
}
