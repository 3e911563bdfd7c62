package main

import (
	"fmt"
	"io"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/miruvor/miruvor/bench/command"
)

// kind is a kind of request. An event waits from the beginning of its write.
type kind int

const (
	put kind = iota
	get
	txn
	page
	event
)

var kindNames = [...]string{"put", "get", "txn", "page", "event"}

// figures are what clients saw in a step.
type figures struct {
	Requests int `json:"requests"`
	Failed   int `json:"failed"`
	// Longest has the longest wait of each kind.
	Longest map[string]time.Duration `json:"longest_ns"`
}

// waits collects the figures of the current step.
type waits struct {
	mu sync.Mutex
	figures
}

func (w *waits) note(k kind, took time.Duration, failed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.Longest == nil {
		w.Longest = map[string]time.Duration{}
	}
	w.Longest[kindNames[k]] = max(w.Longest[kindNames[k]], took)
	if k != event {
		w.Requests++
	}
	if failed {
		w.Failed++
	}
}

// take returns the figures, and begins the next step.
func (w *waits) take() (f figures) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f, w.figures = w.figures, figures{}
	return f
}

type row struct {
	Step string        `json:"step"`
	Took time.Duration `json:"took_ns"`
	figures
}

type report []row

func (r report) write(dir string, to io.Writer) error {
	return command.WriteReport(to, dir, "grow", r.table, r)
}

func (r report) table(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "step\tseconds\trequests\tfailed\t")
	for _, name := range kindNames {
		fmt.Fprintf(w, "%s, ms\t", name)
	}
	for _, row := range r {
		fmt.Fprintf(w, "\n%s\t%.0f\t%d\t%d\t", row.Step, row.Took.Seconds(), row.Requests, row.Failed)
		for _, name := range kindNames {
			fmt.Fprintf(w, "%d\t", row.Longest[name].Milliseconds())
		}
	}
	fmt.Fprintln(w, "\nThe longest wait of each kind of request.")
	return w.Flush()
}
