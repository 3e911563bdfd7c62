package sim

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// tally adds up the results of many runs.
type tally struct {
	Coverage
	// runsWith has the number of runs that reached a state, firstWith the first of
	// them.
	runsWith  [rares]int
	firstWith [rares]runSpec
	// runsStruck has the number of runs with a kind of fault.
	runsStruck [faultKinds]int
	// steered runs leaned towards a rare state, calm runs had no faults.
	runs, steered, calm int
	events              int
	ops                 opCounts
	virtual             time.Duration
	failures            []outcome
}

// opCounts counts operations, commits, watches, their events, and leases.
type opCounts struct {
	// Outcomes counts the operations by outcome.
	Outcomes [Unknown + 1]int
	// Told counts the events that watches received.
	Commits, Watches, Told, Leases int
}

func (d *opCounts) add(o *opCounts) {
	for i, n := range o.Outcomes {
		d.Outcomes[i] += n
	}
	d.Commits += o.Commits
	d.Watches += o.Watches
	d.Told += o.Told
	d.Leases += o.Leases
}

// countOps returns the counts of a run.
func countOps(h *History) opCounts {
	d := opCounts{Commits: len(h.Commits), Watches: len(h.Watchings), Leases: len(h.Leases)}
	for _, op := range h.Ops {
		d.Outcomes[op.Outcome()]++
	}
	for _, w := range h.Watchings {
		for i := range w.Heard {
			d.Told += len(w.Heard[i].Response.Events)
		}
	}
	return d
}

func (t *tally) add(o outcome) {
	t.Coverage.add(&o.Coverage)
	t.runs++
	t.events += o.Events
	t.ops.add(&o.Ops)
	t.virtual += o.Virtual
	if o.Run.Steer != "" {
		t.steered++
	}
	if o.Calm {
		t.calm++
	}
	for f, n := range o.Coverage.Faults {
		t.runsStruck[f] += min(n, 1)
	}
	for _, r := range allRares() {
		if o.Coverage.Rares[r] == 0 {
			continue
		}
		if t.runsWith[r]++; t.runsWith[r] == 1 {
			t.firstWith[r] = o.Run
		}
	}
	if o.Err != "" {
		t.failures = append(t.failures, o)
	}
}

// gaps returns the states that no run reached.
func (t *tally) gaps() []Rare {
	return slices.DeleteFunc(allRares(), func(r Rare) bool { return t.Rares[r] > 0 })
}

// print writes the whole report.
func (t *tally) print(to io.Writer, took time.Duration) error {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	t.printWork(w, took)
	fmt.Fprintf(w, "\nfault\ttimes\truns\n")
	for f := range faultKinds {
		fmt.Fprintf(w, "%v\t%d\t%d\n", f, t.Faults[f], t.runsStruck[f])
	}
	fmt.Fprintf(w, "\nrare state\ttimes\truns\tfirst seed\twhat it is\n")
	for _, r := range allRares() {
		first := "GAP"
		if t.Rares[r] > 0 {
			first = t.firstWith[r].short()
		}
		fmt.Fprintf(w, "%v\t%d\t%d\t%s\t%s\n", r, t.Rares[r], t.runsWith[r], first,
			rareTexts[r].what)
	}
	if gaps := t.gaps(); len(gaps) > 0 {
		fmt.Fprintf(w, "\ngaps, of which these seeds say nothing: %v\n", gaps)
	} else {
		fmt.Fprintf(w, "\nno gaps: each of these states was reached\n")
	}
	return w.Flush()
}

// printWork writes how much was simulated, and the outcomes.
func (t *tally) printWork(w io.Writer, took time.Duration) {
	fmt.Fprintf(w, "%d seeds in %v, %.0f a minute, %d failures\n", t.runs,
		took.Round(time.Second), float64(t.runs)/took.Minutes(), len(t.failures))
	fmt.Fprintf(w, "\nsimulated time\t%v, %.0f times as fast as it passed\n",
		t.virtual.Round(time.Second), t.virtual.Seconds()/took.Seconds())
	fmt.Fprintf(w, "runs\t%d with nothing but their seed, %d that lean towards a rare state, "+
		"%d in which nothing goes wrong\n", t.runs-t.steered, t.steered, t.calm)
	fmt.Fprintf(w, "events\t%d\n", t.events)
	d := &t.ops
	fmt.Fprintf(w, "operations\t%d: %d answered, %d refused, %d of unknown outcome\n",
		d.Outcomes[Done]+d.Outcomes[Refused]+d.Outcomes[Unknown],
		d.Outcomes[Done], d.Outcomes[Refused], d.Outcomes[Unknown])
	fmt.Fprintf(w, "checked\t%d revisions, %d events told to %d watches, %d leases\n",
		d.Commits, d.Told, d.Watches, d.Leases)
}

// short names a run in a table.
func (s runSpec) short() string {
	text := fmt.Sprint(s.Seed)
	if s.Steer != "" {
		text += " -steer " + s.Steer
	}
	return text
}
