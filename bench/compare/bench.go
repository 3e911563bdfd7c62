package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
	"github.com/miruvor/miruvor/bench/report"
)

// fillMax is how long new clusters may take until they have leaders.
const fillMax = time.Minute

// bench is a comparison under way.
type bench struct {
	options   *options
	shape     *load.Shape
	workloads []load.Workload
	servers   []*server
	programs  map[*program]string // their binaries
	report    *report.Report
}

func newBench(o *options) (*bench, error) {
	b := &bench{options: o}
	b.shape = &load.Shape{
		Keys:           load.NewKeys(o.shape.keys).Lengthen(o.shape.keyBytes),
		ValueBytes:     o.shape.valueBytes,
		PodValues:      o.shape.podValues,
		Clients:        o.shape.clients,
		RangeKeys:      o.shape.rangeKeys,
		Watchers:       o.shape.watchers,
		CountsFailures: len(o.sizes) > 0,
	}
	var err error
	b.workloads, err = o.workloads(b.shape)
	return b, err
}

// close stops the servers, and removes their data.
func (b *bench) close() error {
	var errs []error
	for _, s := range b.servers {
		if s.client != nil {
			errs = append(errs, s.client.Close())
		}
		errs = append(errs, s.Stop())
	}
	return errors.Join(append(errs, os.RemoveAll(b.options.dir))...)
}

func (b *bench) run(ctx context.Context) error {
	host, err := newHost(b.options.dir)
	if err != nil {
		return err
	}
	b.report = newReport(b.options, host, b.workloads)
	if b.shape.TLS, err = b.options.makeCertificates(); err != nil {
		return err
	}
	for _, subject := range b.options.subjects() {
		s, err := startServer(ctx, subject, b.shape)
		if s != nil {
			b.servers = append(b.servers, s)
		}
		if err != nil {
			return err
		}
	}
	if err := b.prepareOutside(ctx); err != nil {
		return err
	}
	if err := errors.Join(b.rounds(ctx), b.sizes()); err != nil {
		return err
	}
	if b.options.profiles == "" {
		return nil
	}
	return b.profile(ctx)
}

func (b *bench) rounds(ctx context.Context) error {
	for round := range b.options.measured.rounds {
		for i := range b.workloads {
			for j, s := range b.servers {
				if ctx.Err() != nil {
					return ctx.Err()
				}
				sample, err := b.slice(ctx, s, &b.workloads[i])
				if err == nil && b.workloads[i].Name == deleteRow {
					err = errors.Join(s.fill(ctx), s.AwaitIdle(ctx, 0))
				}
				if err != nil {
					return fmt.Errorf("%s of %s: %w", b.workloads[i].Name, s.title, err)
				}
				b.report.Rows[i].Results[j].Add(sample)
				b.progress(round, b.workloads[i].Name, s.title, sample)
			}
		}
	}
	return nil
}

// sizes has the report say what the nodes take.
func (b *bench) sizes() error {
	for _, s := range b.servers {
		disk, err := s.DiskBytes()
		if err != nil {
			return err
		}
		b.report.Sizes = append(b.report.Sizes, report.Size{DiskBytes: disk})
	}
	return nil
}

func (b *bench) progress(round int, row, system string, s report.Sample) {
	fmt.Fprintf(os.Stderr, "%d/%d  %-12s %-12s ", round+1, b.options.measured.rounds, row, system)
	if b.options.killsLeader {
		fmt.Fprintf(os.Stderr, "pause %5.0f ms\n", s.PauseUs/1000)
		return
	}
	fmt.Fprintf(os.Stderr, "%9.0f/s  p50 %7.0f µs  p99 %7.0f µs  server %6.1f µs  other CPUs %.2f\n",
		s.PerSecond, s.P50us, s.P99us, s.ServerCPUus, s.OtherCPUs)
}

// scaled returns a workload with its clients for each node, if clusters differ in size, and with
// an API that the system has.
func (b *bench) scaled(w *load.Workload, s *server) *load.Workload {
	scaled := *w
	if w.API == load.V1 && s.isEtcd() {
		scaled.API = load.V3
	}
	if len(b.options.sizes) > 0 && w.Watchers == 0 {
		scaled.Clients *= len(s.Endpoints)
	}
	return &scaled
}

// outcome is what the load of a slice reports.
type outcome struct {
	count              float64 // of operations, or of idle seconds
	perSecond          float64
	p50us, p99us       float64
	clientCPU          time.Duration
	clientBytes        int64 // the most that a command held
	timeouts, failures int
}

// apply puts a workload on a system, for a slice.
func (b *bench) apply(ctx context.Context, s *server, w *load.Workload) (outcome, error) {
	if row, ok := outsideRows[w.Name]; ok {
		return b.runOutside(ctx, s, row, b.options.total(row))
	}
	if b.options.timesCommands() {
		return b.runCommands(ctx, s, w.Name)
	}
	result, err := s.client.Run(ctx, b.scaled(w, s), b.options.measured.length)
	if err != nil {
		return outcome{}, err
	}
	count := float64(result.Latency.Count())
	if w.IsIdle() {
		count = result.Elapsed.Seconds()
	}
	if count == 0 {
		return outcome{}, errors.New("no answer in the slice")
	}
	return outcome{
		count:     count,
		perSecond: result.PerSecond(),
		p50us:     micros(result.Latency.Quantile(0.50)),
		p99us:     micros(result.Latency.Quantile(0.99)),
		clientCPU: result.ClientCPU,
		timeouts:  int(result.Timeouts.Load()),
		failures:  int(result.Failures.Load()),
	}, nil
}

// slice runs one workload on one system. The servers' CPU time counts until they are idle again,
// so that it includes the work that they postponed.
func (b *bench) slice(ctx context.Context, s *server, w *load.Workload) (report.Sample, error) {
	if b.options.killsLeader {
		return b.kill(ctx, s)
	}
	before, err := readUsage(s.Cluster)
	if err != nil {
		return report.Sample{}, err
	}
	endWatch := s.WatchMemory()
	result, err := b.apply(ctx, s, w)
	memory, unread := endWatch()
	if err := errors.Join(err, unread); err != nil {
		return report.Sample{}, err
	}
	loaded, err := readUsage(s.Cluster)
	if err := errors.Join(err, s.AwaitIdle(ctx, b.options.measured.settle)); err != nil {
		return report.Sample{}, err
	}
	after, err := readUsage(s.Cluster)
	var server, busiest time.Duration
	for i := range after.nodes {
		used := after.nodes[i] - before.nodes[i]
		server, busiest = server+used, max(busiest, used)
	}
	count := result.count
	if w.Name == "idle" { // the wait for idle nodes is more of the same
		count = after.at.Sub(before.at).Seconds()
	}
	other := after.machine - before.machine - server - result.clientCPU
	return report.Sample{
		PerSecond:     result.perSecond,
		P50us:         result.p50us,
		P99us:         result.p99us,
		ServerCPUus:   micros(server) / count,
		ClientCPUus:   micros(result.clientCPU) / count,
		ClientBytes:   float64(result.clientBytes),
		ReadBytes:     float64(after.read-before.read) / count,
		ResidentBytes: float64(memory.Resident),
		OwnBytes:      float64(memory.Own),
		OtherCPUs:     max(0, other.Seconds()/after.at.Sub(before.at).Seconds()),
		BusiestCPUus:  micros(busiest) / count,
		Timeouts:      result.timeouts,
		Failures:      result.failures,
		LinkSample:    b.options.linkSample(before, loaded, count),
	}, err
}

// fill puts all keys, once the cluster has leaders.
func (s *server) fill(ctx context.Context) error {
	deadline := time.Now().Add(fillMax)
	for {
		err := s.client.Fill(ctx)
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(time.Second)
	}
}

// usage is the CPU time and the traffic up to a moment.
type usage struct {
	at      time.Time
	nodes   []time.Duration
	machine time.Duration
	traffic cluster.Traffic
	read    int64 // bytes
}

func readUsage(c *cluster.Cluster) (usage, error) {
	nodes, err := c.NodeCPU()
	machine, err2 := cluster.MachineCPU()
	traffic, err3 := c.Traffic()
	read, err4 := c.ReadBytes()
	return usage{time.Now(), nodes, machine, traffic, read}, errors.Join(err, err2, err3, err4)
}

func micros(d time.Duration) float64 {
	return float64(d) / float64(time.Microsecond)
}
