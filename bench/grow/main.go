// Command grow shows what clients notice of a cluster that grows and shrinks.
//
//	cd bench && go run ./grow --keys 1000000 --out /tmp/grow
//
// One node is filled. Four more join, its shard is split into four, copies and leaders
// spread, and then all of that is undone. Clients of etcd's library ask all the time, and check
// their answers. The report has the longest wait of each kind of request in each step.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/command"
	"github.com/miruvor/miruvor/bench/load"
)

func main() { command.Main("grow", grow) }

func grow(ctx context.Context, args []string) (err error) {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if err := os.Mkdir(o.dir, 0o700); err != nil {
		return fmt.Errorf("--dir must not exist: %w", err)
	}
	if o.binary == "" {
		if o.binary, err = cluster.BuildMiruvor(o.dir); err != nil {
			return err
		}
	}
	c, err := cluster.Start(cluster.Miruvor{Binary: o.binary, Flags: o.flags}, o.dir, 1)
	if err != nil {
		return err
	}
	rows, err := measure(ctx, o, c)
	if err = errors.Join(err, c.Stop(), rows.write(o.out, os.Stdout)); err != nil {
		return fmt.Errorf("%w\nthe nodes' data and logs are kept in %s", err, o.dir)
	}
	return os.RemoveAll(o.dir)
}

// measure fills the cluster and takes it through all steps.
func measure(ctx context.Context, o *options, c *cluster.Cluster) (rows report, err error) {
	op, err := newOperator(c, o)
	if err != nil {
		return nil, err
	}
	defer op.close()
	keys := load.NewKeys(o.keys)
	if err := errors.Join(op.awaitRest(ctx), fill(ctx, c, keys, o.valueBytes)); err != nil {
		return nil, err
	}
	cs, err := startClients(ctx, c.Endpoints[0], keys, o)
	if err != nil {
		return nil, err
	}
	op.clients = cs
	defer func() { err = errors.Join(err, cs.stop()) }()
	for _, s := range steps() {
		began := time.Now()
		if err := op.do(cs.running, s); err != nil {
			return rows, fmt.Errorf("%s: %w", s.name, err)
		}
		rows = append(rows, row{s.name, time.Since(began), cs.waits.take()})
	}
	return rows, nil
}

func fill(ctx context.Context, c *cluster.Cluster, keys load.Keys, valueBytes int) error {
	filler, err := load.NewClient(c.Endpoints, 1, &load.Shape{Keys: keys, ValueBytes: valueBytes})
	if err != nil {
		return err
	}
	err = filler.Fill(ctx)
	return errors.Join(err, filler.Close())
}
