package overview

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// View is a verdict as people and programs read it.
type View struct {
	verdict.Summary
	// Findings are the faults that the nodes have found. Troubles describes them too.
	Findings health.Findings `json:"findings,omitempty"`
	// Troubles are the problems, in words, the worst first.
	Troubles []string `json:"troubles"`
	// Advice has a remedy for each of Troubles, "" if its text has it.
	Advice []string `json:"advice"`
	// Warnings are risks of a cluster that works as it was set up, each with its remedy.
	Warnings []string `json:"warnings,omitempty"`
}

// Shards has the shards of a cluster: {"shards":[{"id":0,…}]}.
type Shards struct {
	Shards []verdict.Shard `json:"shards"`
}

// Merge returns the view of the verdict on some answers. At least one node must have answered.
func Merge(answers []kv.StatusAnswer) View {
	v := verdict.Judge(nil, placement.NewReports(answers))
	t := View{Summary: v.Summary, Findings: v.Faults, Troubles: []string{}, Advice: []string{}}
	for _, f := range v.Findings {
		switch {
		case verdict.IsTrouble(f):
			t.Troubles, t.Advice = append(t.Troubles, f.Cause), append(t.Advice, f.Remedy)
		case f.Remedy == "":
			t.Warnings = append(t.Warnings, f.Cause)
		default:
			t.Warnings = append(t.Warnings, f.Cause+". "+f.Remedy)
		}
	}
	return t
}

// FirstExpiry returns when the first certificate of any node expires, zero if there is none.
func (t *View) FirstExpiry() (first time.Time) {
	for _, n := range t.Nodes {
		for _, c := range n.Certificates {
			if first.IsZero() || c.Expires.Before(first) {
				first = c.Expires
			}
		}
	}
	return first
}

// KeepTenantsInTrouble drops the shards of tenants, except for the first few that are not well.
// Afterwards the view is only good for display.
func (t *View) KeepTenantsInTrouble(most int) {
	if t.IsOfTenant() {
		return
	}
	wanted := t.CopiesWanted()
	t.Shards = slices.DeleteFunc(t.Shards, func(s verdict.Shard) bool {
		if !s.ID.IsTenant() || t.IsWell(&s, wanted) {
			return s.ID.IsTenant()
		}
		most--
		return most < 0
	})
}
