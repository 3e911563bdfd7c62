// Command large shows how three nodes carry much data: pods of Kubernetes, and old versions
// of them.
//
//	cd bench && go run ./large --live-mib 4096 --history-mib 4096 --out /tmp/large
//
// The two systems run one after the other. Each is filled, and asked for a list of all and
// for old events. Its history is compacted while clients write; one node is killed and starts
// again; and then it loses its data directory, and gets a new copy from the others.
// Meanwhile a probe measures a bare fsync on the same disk.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/command"
)

func main() { command.Main("large", large) }

const nodes = 3

func large(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if err := os.Mkdir(o.dir, 0o700); err != nil {
		return fmt.Errorf("--dir must not exist: %w", err)
	}
	r := newReport(o)
	for _, name := range o.systems {
		if err = measure(ctx, o, name, r); err != nil {
			err = fmt.Errorf("%s: %w", name, err)
			break
		}
	}
	return errors.Join(r.write(o.out, os.Stdout), err, os.RemoveAll(o.dir))
}

// measure takes one system through all stages. The space is free for the next one afterwards.
func measure(ctx context.Context, o *options, name string, r *report) (err error) {
	system, err := o.system(name)
	if err != nil {
		return err
	}
	c, err := cluster.Start(system, o.dir, nodes)
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, c.Stop(), keepLogs(o, name))
		for i := range nodes {
			err = errors.Join(err, c.Wipe(i))
		}
	}()
	s, err := newSubject(c, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	p, err := startProbe(ctx, filepath.Join(o.dir, name))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	r.begin(name)
	for _, stage := range stages {
		figures, err := stage.do(ctx, s)
		if err != nil {
			return fmt.Errorf("%s: %w", stage.name, err)
		}
		r.add(stage.name, append(figures, p.take()))
	}
	return nil
}
