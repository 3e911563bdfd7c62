// Command trips counts the round trips between members that requests take, beside etcd.
//
//	cd bench && go run ./trips
//
// It prints a table in Markdown after about a minute, and its progress on standard error.
// docs/reference/benchmarks.md has the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/command"
)

func main() { command.Main("trips", run) }

// options are the command's flags.
type options struct {
	roundTrip                 time.Duration
	times                     int
	miruvor, etcd, flags, dir string
}

func parse(args []string) (o options, _ error) {
	f := flag.NewFlagSet("trips", flag.ContinueOnError)
	f.DurationVar(&o.roundTrip, "round-trip", 50*time.Millisecond, "`time` between two members")
	f.IntVar(&o.times, "times", 3, "`tries` of each request")
	f.StringVar(&o.miruvor, "miruvor", "", "`path` of miruvor, else it is built")
	f.StringVar(&o.flags, "miruvor-flags", "", "further `flags` of miruvor start")
	f.StringVar(&o.etcd, "etcd", "", "`path` of etcd, else it is built")
	f.StringVar(&o.dir, "dir", "trips-data", "new `directory` for the data; removed")
	switch err := f.Parse(args); {
	case err != nil:
		return o, err
	case f.NArg() > 0:
		return o, fmt.Errorf("no argument is expected: %q", f.Args())
	case o.times < 1 || o.roundTrip <= 0:
		return o, errors.New("--times and --round-trip must be above 0")
	}
	return o, nil
}

func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if err := os.Mkdir(o.dir, 0o700); err != nil {
		return fmt.Errorf("--dir must not exist: %w", err)
	}
	systems, err := o.systems()
	if err != nil {
		return errors.Join(err, os.RemoveAll(o.dir))
	}
	columns := columnsOf(systems)
	errs := make([]error, len(columns))
	var running sync.WaitGroup // they mostly wait
	for i := range columns {
		running.Go(func() {
			if err := o.measure(ctx, &columns[i]); err != nil {
				errs[i] = fmt.Errorf("%s: %w", columns[i].title, err)
			}
		})
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w\nthe nodes' data and logs are kept in %s", err, o.dir)
	}
	fmt.Print(table(columns))
	return os.RemoveAll(o.dir)
}

// systems builds the binaries that were not given.
func (o *options) systems() (_ []cluster.System, err error) {
	if o.miruvor == "" {
		log.Print("building miruvor")
		o.miruvor, err = cluster.BuildMiruvor(o.dir)
	}
	if o.etcd == "" && err == nil {
		log.Print("building etcd")
		o.etcd, err = cluster.BuildEtcd(o.dir)
	}
	flags := []string{"--bcrypt-cost", "4"} // by default a hash takes about a round trip
	return []cluster.System{
		cluster.Etcd{Binary: o.etcd, Flags: flags},
		cluster.DropIn{Etcd: cluster.Etcd{Binary: o.miruvor, Flags: flags}},
		cluster.Miruvor{
			Title: "miruvor start --read-mode lease", Binary: o.miruvor,
			Flags: append(strings.Fields("--read-mode lease "+o.flags), flags...),
		},
	}, err
}
