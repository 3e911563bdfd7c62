package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// kind is what is timed.
type kind int

const (
	write    kind = iota
	read          // a get, a count, or a read of a cache
	list          // all pages of one
	delivery      // from the write of an object until a watch has it
	kinds
)

// Objectives: Kubernetes has them for what clients of the API server see.
const (
	requestMax = time.Second      // for 99 of 100 writes, and of 100 reads
	listMax    = 30 * time.Second // for every list
)

// figures are counted during a step.
type figures struct {
	mu     sync.Mutex
	took   [kinds]loadgen.Histogram
	counts [kinds]int
	errs   int
	first  error // of errs
}

func newFigures() *figures { return &figures{} }

func (f *figures) add(k kind, took time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.took[k].Add(took)
	f.counts[k]++
}

// failed counts an error, if it is one.
func (f *figures) failed(err error) {
	if err == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.errs++; f.first == nil {
		f.first = err
	}
}

// row sums a step up.
func (f *figures) row(took time.Duration) *row {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := &row{}
	second := func(k kind) float64 { return float64(f.counts[k]) / took.Seconds() }
	r.WritesPerSecond, r.ReadsPerSecond = second(write), second(read)
	p99 := [kinds]time.Duration{}
	for k := range kinds {
		p99[k] = f.took[k].Quantile(0.99)
	}
	longest := f.took[list].Quantile(1)
	r.WriteP99ms, r.ReadP99ms = milliseconds(p99[write]), milliseconds(p99[read])
	r.ListMaxms, r.DeliveryP99ms = milliseconds(longest), milliseconds(p99[delivery])
	if f.errs > 0 {
		r.Missed = append(r.Missed, fmt.Sprintf("%d errors, the first: %v", f.errs, f.first))
	}
	if p99[write] > requestMax {
		r.Missed = append(r.Missed, fmt.Sprintf("p99 of writes is over %v", requestMax))
	}
	if p99[read] > requestMax {
		r.Missed = append(r.Missed, fmt.Sprintf("p99 of reads is over %v", requestMax))
	}
	if longest > listMax {
		r.Missed = append(r.Missed, fmt.Sprintf("a list took over %v", listMax))
	}
	return r
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
