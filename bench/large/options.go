package main

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
)

// options are the command's flags.
type options struct {
	systems             []string
	liveMiB, historyMiB int
	clients             int
	length              time.Duration
	binaries            map[string]string // by system; "" is built
	flags               []string          // Miruvor's, further ones
	dir, out            string
}

var systemNames = []string{"miruvor", "etcd"}

func parse(args []string) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet("large", flag.ContinueOnError)
	systems := f.String("systems", "miruvor,etcd", "what to measure")
	miruvor := f.String("miruvor", "", "`path` of miruvor, else it is built")
	etcd := f.String("etcd", "", "`path` of etcd, else it is built")
	flags := f.String("miruvor-flags", "", "further `flags` of miruvor start, separated by spaces")
	f.IntVar(&o.liveMiB, "live-mib", 512, "`size` of the newest versions of all objects, in MiB")
	f.IntVar(&o.historyMiB, "history-mib", 512, "`size` of the old versions, in MiB")
	f.IntVar(&o.clients, "clients", 64, "`clients` that write at the same time")
	f.DurationVar(&o.length, "length", 10*time.Second, "`time` for which throughput is measured")
	f.StringVar(&o.dir, "dir", "large-data", "new `directory` on the disk to measure; removed")
	f.StringVar(&o.out, "out", "", "`directory` for large.txt, large.json and the logs")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	o.systems = strings.Split(*systems, ",")
	o.binaries = map[string]string{"miruvor": *miruvor, "etcd": *etcd}
	o.flags = strings.Fields(*flags)
	return o, o.check(f.Args())
}

func (o *options) check(args []string) error {
	for _, s := range o.systems {
		if !slices.Contains(systemNames, s) {
			return fmt.Errorf("--systems: %q is none of %v", s, systemNames)
		}
	}
	const mibMax = 1 << 20 // a tebibyte
	switch {
	case len(args) > 0:
		return fmt.Errorf("no argument is expected: %q", args)
	case o.liveMiB < 1 || o.liveMiB > mibMax:
		return fmt.Errorf("--live-mib: %d is not in 1 to %d", o.liveMiB, mibMax)
	case o.historyMiB < 0 || o.historyMiB > mibMax:
		return fmt.Errorf("--history-mib: %d is not in 0 to %d", o.historyMiB, mibMax)
	case o.clients < 1 || o.clients > 10_000:
		return fmt.Errorf("--clients: %d is not in 1 to 10000", o.clients)
	case o.length < 100*time.Millisecond:
		return fmt.Errorf("--length: %v is less than 100ms", o.length)
	}
	return nil
}

// system finds the binary of a system, or builds it.
func (o *options) system(name string) (cluster.System, error) {
	build := cluster.BuildMiruvor
	if name == "etcd" {
		build = cluster.BuildEtcd
	}
	binary := o.binaries[name]
	if binary == "" {
		var err error
		if binary, err = build(o.dir); err != nil {
			return nil, err
		}
	}
	if name == "etcd" {
		const quota = "--quota-backend-bytes=107374182400" // 100 GiB, far above what it supports
		return cluster.Etcd{Binary: binary, Flags: []string{quota}}, nil
	}
	return cluster.Miruvor{Binary: binary, Flags: o.flags}, nil
}
