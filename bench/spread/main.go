// Command spread shows a cluster that grows by itself. Three nodes are under load, six join, and
// nobody touches a shard.
//
//	cd bench && go run ./spread
//
// Each node has a link of its own with a limited rate (cluster.Network), and its own clients. The
// command prints throughput and p99 every few seconds, and draws them.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/command"
	"github.com/miruvor/miruvor/bench/load"
)

func main() { command.Main("spread", run) }

type options struct {
	before, after          time.Duration
	founders, nodes, mbit  int
	keys                   int
	shape                  load.Shape
	row, plot, binary, dir string
	flags                  string
	keep                   bool
}

func parse(args []string) (*options, error) {
	o := &options{founders: 3, shape: load.Shape{CountsFailures: true}}
	flags := flag.NewFlagSet("spread", flag.ContinueOnError)
	flags.DurationVar(&o.before, "before", 30*time.Second, "time with three nodes")
	flags.DurationVar(&o.after, "after", 6*time.Minute, "time after the others have started")
	flags.IntVar(&o.nodes, "nodes", 9, "nodes in the end")
	flags.IntVar(&o.mbit, "link-mbit", 16, "rate of each node's link, each way")
	flags.StringVar(&o.row, "row", "put", "the load: a row of compare")
	flags.IntVar(&o.keys, "keys", 900, "keys")
	flags.IntVar(&o.shape.ValueBytes, "value-bytes", 8192, "length of a value")
	flags.IntVar(&o.shape.Clients, "clients", 6, "clients for each node")
	flags.StringVar(&o.plot, "plot", "spread.svg", "the file to draw to")
	flags.StringVar(&o.binary, "miruvor", "", "the program; by default it is built")
	flags.StringVar(&o.flags, "miruvor-flags", "", "further flags of the nodes")
	flags.BoolVar(&o.keep, "keep", false, "keep the data and the logs")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if o.nodes < o.founders || min(o.before, o.after) < slice ||
		min(o.mbit, o.keys, o.shape.ValueBytes, o.shape.Clients) < 1 {
		return nil, fmt.Errorf("-nodes must be at least %d, the times at least %v, and the other "+
			"numbers at least 1", o.founders, slice)
	}
	o.shape.Keys = load.NewKeys(o.keys)
	return o, nil
}

func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err == nil && o.binary == "" && os.Getpid() != 1 {
		err = cluster.DownloadModules()
	}
	if err == nil {
		err = cluster.Isolate()
	}
	if err == nil {
		o.dir, err = os.MkdirTemp("", "miruvor-spread-")
	}
	if err != nil {
		return err
	}
	samples, err := o.measure(ctx)
	if err != nil {
		return fmt.Errorf("%w\nthe data and the logs are in %s", err, o.dir)
	}
	fmt.Println(summary(samples))
	if o.keep {
		fmt.Println("the data and the logs are in", o.dir)
	} else {
		err = os.RemoveAll(o.dir)
	}
	return errors.Join(err, o.draw(samples))
}

// start runs the first nodes.
func (o *options) start() (c *cluster.Cluster, err error) {
	if o.binary == "" {
		if o.binary, err = cluster.BuildMiruvor(o.dir); err != nil {
			return nil, err
		}
	}
	network, err := cluster.NewNetwork(o.mbit)
	if err != nil {
		return nil, err
	}
	system := cluster.Miruvor{Binary: o.binary, Flags: strings.Fields(o.flags)}
	return cluster.StartApart(system, o.dir, o.founders, cluster.Apart{Network: network})
}
