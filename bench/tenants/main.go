// Command tenants measures what many small stores cost: as tenants of three nodes, and as etcds of
// three members each. Each has the traffic of an idle Kubernetes.
//
//	cd bench && go run ./tenants
//	cd bench && go run ./tenants --systems miruvor --stores 1000 --active 30
//
// Any failed request ends it with an error.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/command"
	"github.com/miruvor/miruvor/internal/loadgen"
)

func main() {
	command.Main("tenants", func(ctx context.Context, args []string) error {
		return run(ctx, args, os.Stdout)
	})
}

// options are the command's flags.
type options struct {
	stores, active, keys        int
	length                      time.Duration
	systems, miruvor, etcd, dir string
}

func parse(args []string) (o options, _ error) {
	f := flag.NewFlagSet("tenants", flag.ContinueOnError)
	f.IntVar(&o.stores, "stores", 30, "`number` of tenants, or of etcds")
	f.IntVar(&o.active, "active", 30, "`number` of stores with traffic; the others have one watch")
	f.IntVar(&o.keys, "keys", 300, "`objects` of 1,000 bytes in each store")
	f.DurationVar(&o.length, "length", time.Minute, "`time` for which CPU is measured")
	f.StringVar(&o.systems, "systems", "miruvor,etcd", "`names` of the systems")
	f.StringVar(&o.miruvor, "miruvor", "", "`path` of miruvor, else it is built")
	f.StringVar(&o.etcd, "etcd", "", "`path` of etcd, else it is built")
	f.StringVar(&o.dir, "dir", "tenants-data", "new `directory` on the disk to measure; removed")
	switch err := f.Parse(args); {
	case err != nil:
		return o, err
	case f.NArg() > 0:
		return o, fmt.Errorf("no argument is expected: %q", f.Args())
	case min(o.stores, o.active, o.keys) < 1 || o.length <= 0:
		return o, errors.New("--stores, --active, --keys and --length must be above 0")
	}
	o.active = min(o.active, o.stores)
	return o, nil
}

func run(ctx context.Context, args []string, out io.Writer) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if err := os.Mkdir(o.dir, 0o700); err != nil {
		return fmt.Errorf("--dir must not exist: %w", err)
	}
	for name := range strings.SplitSeq(o.systems, ",") {
		h, report := &host{options: o}, ""
		if err = h.open(ctx, name); err == nil {
			report, err = h.measure(ctx)
		}
		if err = errors.Join(err, h.close()); err != nil {
			return fmt.Errorf("%s: %w\nthe nodes' data and logs are kept in %s", name, err, o.dir)
		}
		if _, err := fmt.Fprintf(out, "%s, %d stores, %d active\n%s", name, o.stores, o.active,
			report); err != nil {
			return err
		}
	}
	return os.RemoveAll(o.dir)
}

// measure creates and fills the stores, runs their traffic, and returns the report.
func (h *host) measure(ctx context.Context) (string, error) {
	var created []time.Duration
	for i := range h.stores {
		began := time.Now()
		config, err := h.add(ctx, fmt.Sprint("store-", i))
		if created = append(created, time.Since(began)); err == nil {
			err = h.connect(ctx, config, i < h.active)
		}
		if err != nil {
			return "", fmt.Errorf("store %d: %w", i, err)
		}
	}
	var warmUp, latency loadgen.Histogram
	warmErr := h.runTraffic(ctx, h.length/6, &warmUp)
	before, _, beforeErr := usage(h.clusters)
	began := time.Now()
	err := h.runTraffic(ctx, h.length, &latency)
	after, resident, afterErr := usage(h.clusters)
	if err := errors.Join(warmErr, beforeErr, err, afterErr); err != nil {
		return "", err
	}
	total := int64(0)
	for _, bytes := range resident {
		total += bytes
	}
	return fmt.Sprintf("  a new store: median %v; of the last tenth %v\n"+
		"  CPU: %.1f %% of one processor\n  memory: %d MiB; the largest process %d MiB\n"+
		"  requests: median %v, p99 %v; %d events\n",
		median(created), median(created[len(created)*9/10:]),
		100*float64(after-before)/float64(time.Since(began)), total>>20, slices.Max(resident)>>20,
		latency.Quantile(0.5), latency.Quantile(0.99), h.events.Load()), nil
}

func median(list []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(list))[len(list)/2].Round(time.Millisecond)
}

// usage returns the CPU time of all processes, and the resident memory of each.
func usage(clusters []*cluster.Cluster) (cpu time.Duration, resident []int64, _ error) {
	for _, c := range clusters {
		used, err := c.CPU()
		each, residentErr := c.Resident()
		if err := errors.Join(err, residentErr); err != nil {
			return 0, nil, err
		}
		cpu, resident = cpu+used, append(resident, each...)
	}
	return cpu, resident, nil
}
