package eventlog

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/notation"
)

// The number of events in a Report. No node keeps more than LimitMax.
const (
	LimitDefault = 100
	LimitMax     = 10_000
)

// noticeMax is the time within which all nodes notice the same change of health.
const noticeMax = time.Minute

// Content is what happened.
type Content struct {
	Time time.Time `json:"time"`
	// Kind is one of event.Kinds.
	Kind string `json:"kind"`
	// Node is the name of the node that it is about.
	Node    string `json:"node"`
	Message string `json:"message"`
	Warning bool   `json:"warning,omitempty"`
	// User gave the command.
	User string `json:"user,omitempty"`
	// Details must not be changed.
	Details map[string]string `json:"details,omitempty"`
}

// Event is something that one node or several have recorded.
type Event struct {
	// ID is the same at each node.
	ID string `json:"id"`
	Content
	SeenBy []string `json:"seen_by"`
}

// Query selects events. Its zero fields select all.
type Query struct {
	Since time.Time
	// Within is like Since, but counts back from the cluster's time.
	Within time.Duration
	Kinds  []string
	Node   string
	// Limit is LimitDefault if it is 0.
	Limit int
	// Restricted leaves what any user may know: the health of whole nodes, without details.
	Restricted bool
}

// SetSince sets Within to an age, or else Since to a time: see notation.Time.
func (q *Query) SetSince(text string, now time.Time) (err error) {
	if age, ok := notation.Age(text); ok {
		q.Within = max(age, time.Millisecond)
		return nil
	}
	q.Since, err = notation.Time(text, now)
	return err
}

// Check returns kv.ErrInvalid for an unknown kind.
func (q *Query) Check() error {
	for _, kind := range q.Kinds {
		if known := event.Kinds(); !slices.Contains(known, kind) {
			return kv.Invalid("kind is %q, it must be one of %s", kind, strings.Join(known, ", "))
		}
	}
	return nil
}

// Report answers GET /v1/events.
type Report struct {
	// Time is the time of the answer, by the clock of the events.
	Time time.Time `json:"time"`
	// Events are the newest that match, the oldest first. Omitted counts the others by kind.
	Events  []Event        `json:"events"`
	Omitted map[string]int `json:"omitted,omitempty"`
	// Unanswered are the nodes whose latest events may be missing.
	Unanswered []meter.Source `json:"unanswered"`
	Restricted bool           `json:"restricted,omitempty"`
}

// List fetches the news of all nodes that answer before ctx ends, and returns the events.
func (l *Log) List(ctx context.Context, q Query) Report {
	report := Report{
		Unanswered: l.exchangeAll(ctx), Restricted: q.Restricted, Omitted: map[string]int{},
	}
	l.lock()
	list := l.records.after(0)
	l.mu.Unlock()
	now, _ := l.cluster.Now()
	if q.Within > 0 {
		q.Since = now.Add(-q.Within)
	}
	if order(list, now); q.Restricted {
		list = restrict(list)
	}
	events := slices.DeleteFunc(fold(list), func(e Event) bool {
		return e.Time.Before(q.Since) || q.Node != "" && q.Node != e.Node ||
			len(q.Kinds) > 0 && !slices.Contains(q.Kinds, e.Kind)
	})
	first := max(0, len(events)-cmp.Or(q.Limit, LimitDefault))
	for i := range first {
		report.Omitted[events[i].Kind]++
	}
	report.Time, report.Events = now.UTC(), events[first:]
	return report
}

// order sorts records from the order of their arrival into that of their times. A clock that no
// majority corrects may have jumped. So a run keeps its order, and a record from the future stays
// where it arrived.
func order(list []record, now time.Time) {
	places, ofRun := map[uint64]time.Time{}, map[runID]time.Time{}
	var place time.Time
	for i := range list {
		r := &list[i]
		if r.Time.Sub(now) < noticeMax {
			place = r.Time
		}
		if place.Before(ofRun[r.Run]) {
			place = ofRun[r.Run]
		}
		places[r.arrival], ofRun[r.Run] = place, place
	}
	slices.SortFunc(list, func(a, b record) int {
		byTime := places[a.arrival].Compare(places[b.arrival])
		return cmp.Or(byTime, cmp.Compare(a.arrival, b.arrival))
	})
}

func restrict(list []record) (shown []record) {
	for _, r := range list {
		if r.isOfHealth() && r.Details["shard"] == "" && r.Details["tenant"] == "" {
			r.Details, r.User = nil, ""
			shown = append(shown, r)
		}
	}
	return shown
}

// fold makes one event of the records that report the same.
func fold(ordered []record) []Event {
	events := []Event{}
	// ofHealth and ofOthers have the index of the last event of each subject.
	ofHealth, ofOthers := map[string]int{}, map[string]int{}
	running := map[runID]bool{}
	for _, r := range ordered {
		if !running[r.Run] { // a fault after a restart is a new one
			running[r.Run] = true
			maps.DeleteFunc(ofHealth, func(_ string, i int) bool {
				return events[i].Node == r.By && events[i].Warning
			})
		}
		last := ofOthers
		if r.isOfHealth() {
			last = ofHealth
		}
		i, found := last[r.subject()]
		if !found || !r.repeats(&events[i]) {
			sum := sha256.Sum256(fmt.Append(nil, r.Run, r.Number))
			i, last[r.subject()] = len(events), len(events)
			events = append(events, Event{ID: fmt.Sprintf("%x", sum[:8]), Content: r.Content})
		}
		if at, found := slices.BinarySearch(events[i].SeenBy, r.By); !found {
			events[i].SeenBy = slices.Insert(events[i].SeenBy, at, r.By)
		}
	}
	return events
}

// repeats reports whether r adds nothing to the last event of its subject. The end of a finding is
// missing if its only witness died. So a much later report is news, unless its node has just
// started.
func (r *record) repeats(e *Event) bool {
	return r.Subject != "" && r.Message == e.Message &&
		r.Details[event.StateKey] == e.Details[event.StateKey] &&
		(!r.isOfHealth() || r.Time.Sub(e.Time) < noticeMax || r.Uptime < noticeMax)
}
