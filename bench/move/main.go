// Command move measures a move from etcd to Miruvor: the copy, the lag of following, the pause at
// the promotion, and the nodes' memory.
//
//	cd bench && go run ./move --mb 2000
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
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/command"
)

func main() {
	command.Main("move", func(ctx context.Context, args []string) error {
		return run(ctx, args, os.Stdout)
	})
}

// options are the command's flags.
type options struct {
	mb, nodes, rate           int
	length                    time.Duration
	miruvor, etcd, flags, dir string
}

func parse(args []string) (o options, _ error) {
	f := flag.NewFlagSet("move", flag.ContinueOnError)
	f.IntVar(&o.mb, "mb", 100, "`megabytes` in etcd, in values of 1,000 bytes")
	f.IntVar(&o.nodes, "nodes", 3, "`nodes` on each side")
	f.IntVar(&o.rate, "rate", 2000, "`puts` a second to etcd while the lag is measured")
	f.DurationVar(&o.length, "length", 15*time.Second, "`time` for which the lag is measured")
	f.StringVar(&o.miruvor, "miruvor", "", "`path` of miruvor, else it is built")
	f.StringVar(&o.flags, "miruvor-flags", "", "further `flags` of miruvor start")
	f.StringVar(&o.etcd, "etcd", "", "`path` of etcd, else it is built")
	f.StringVar(&o.dir, "dir", "move-data", "new `directory` on the disk to measure; removed")
	switch err := f.Parse(args); {
	case err != nil:
		return o, err
	case f.NArg() > 0:
		return o, fmt.Errorf("no argument is expected: %q", f.Args())
	case min(o.mb, o.nodes, o.rate) < 1 || o.length <= 0:
		return o, errors.New("--mb, --nodes, --rate and --length must be above 0")
	}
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
	if o.miruvor == "" {
		o.miruvor, err = cluster.BuildMiruvor(o.dir)
	}
	if o.etcd == "" && err == nil {
		o.etcd, err = cluster.BuildEtcd(o.dir)
	}
	m := &move{options: o, out: out}
	for _, step := range []func(context.Context) error{m.fill, m.copy, m.follow, m.promote} {
		if err == nil {
			err = step(ctx)
		}
	}
	if err = errors.Join(err, m.target.stop(), m.source.stop()); err != nil {
		return fmt.Errorf("%w\nthe nodes' data and logs are kept in %s", err, o.dir)
	}
	return os.RemoveAll(o.dir)
}

func (o *options) follower(source []string) cluster.Miruvor {
	flags := append(strings.Fields(o.flags), "--follow", strings.Join(source, ","))
	return cluster.Miruvor{Binary: o.miruvor, Flags: flags}
}
