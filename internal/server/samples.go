package server

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/node/samples"
)

// sampleWaitMax is how long a sample waits for workers, whose disk may hang.
const sampleWaitMax = 500 * time.Millisecond

// startSampling samples the node until the server stops.
func (s *Server) startSampling(requests *meter.Meter) *samples.History {
	process := prometheus.NewRegistry()
	process.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	// What can't be measured keeps its last value.
	var r samples.Reading
	read := func(ctx context.Context) samples.Reading {
		ctx, cancel := context.WithTimeout(ctx, sampleWaitMax)
		defer cancel()
		r.Totals = requests.Totals()
		readProcess(process, &r)
		if status, err := s.node.Status(ctx); err == nil {
			r.Status = status
		}
		return r
	}
	history := samples.New(s.node.Standing().Node, s.node)
	ctx, cancel := context.WithCancel(context.Background())
	var sampling sync.WaitGroup
	sampling.Go(func() { history.Run(ctx, read) })
	s.cleanups = append(s.cleanups, cancel, sampling.Wait)
	return history
}

func readProcess(process prometheus.Gatherer, r *samples.Reading) {
	families, _ := process.Gather() // the collector leaves out what it can't read
	for _, f := range families {
		switch f.GetName() {
		case "process_cpu_seconds_total":
			r.CPUSeconds = f.Metric[0].GetCounter().GetValue()
		case "process_resident_memory_bytes":
			r.MemoryBytes = int64(f.Metric[0].GetGauge().GetValue())
		}
	}
}
