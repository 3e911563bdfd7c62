// Command compare measures Miruvor beside etcd: nodes that are processes of their own on
// loopback, with the same requests from the same client, in turns.
//
//	cd bench && go run ./compare --rows put,put@2000
//
// One cluster is under load at a time. A slice is one workload on one system. The systems' slices
// alternate, so that whatever else happens on the machine meets both. The report has the median of
// the slices, and their spread:
//
//	per second     answers (deliveries to watchers, on the row watch)
//	p50, p99       latency, as the client saw it
//	server CPU/op  user and system time of all nodes, until they are idle again after the slice
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/miruvor/miruvor/bench/command"
	"github.com/miruvor/miruvor/bench/report"
)

func main() { command.Main("compare", compare) }

func compare(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err == nil {
		err = o.isolate()
	}
	if err != nil {
		return err
	}
	if o.page != "" {
		return updatePage(o.page, o.sections, func(section []string) (result, error) {
			return run(ctx, append(section, args...))
		})
	}
	r, err := run(ctx, args)
	if r == nil {
		return err
	}
	return errors.Join(err, write(r, o.out, "compare"))
}

// run measures a comparison or a curve.
func run(ctx context.Context, args []string) (result, error) {
	o, err := parse(args)
	if err != nil {
		return nil, err
	}
	if len(o.curve) > 0 {
		return o.curve.measure(ctx, args)
	}
	r, err := measure(ctx, o)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// measure runs one comparison.
func measure(ctx context.Context, o *options) (*report.Report, error) {
	b, err := newBench(o)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(o.dir, 0o700); err != nil {
		return nil, fmt.Errorf("--dir must not exist: %w", err)
	}
	err = b.run(ctx)
	return b.report, errors.Join(err, b.close())
}
