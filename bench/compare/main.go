// Command compare measures Miruvor beside etcd: nodes that are processes of their own on
// loopback, with the same requests from the same client, in turns.
//
//	cd bench && go run ./compare --out /tmp/compare
//
// Both clusters run all the time, and write to disk what they answer (fsync); one is under load at
// a time. A slice is a workload on one system: a warm-up, then a window that counts. Slices of the
// two systems alternate, so that whatever else happens on the machine meets both, and figures are
// medians over rounds. What the report says of a slice:
//
//	per second     answers in the window (deliveries to watchers, on the row watch)
//	p50, p99       as the client saw it
//	server CPU     user and system time of the loaded system's processes in the window, per answer
//	other CPUs     processors that neither they nor the load kept busy: noise, if much over 0
package main

import (
	"context"
	"errors"

	"github.com/miruvor/miruvor/bench/command"
	"github.com/miruvor/miruvor/bench/report"
)

func main() { command.Main("compare", compare) }

func compare(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if len(o.curve) > 0 {
		return o.curve.measure(ctx, args, o.out)
	}
	_, err = measure(ctx, o)
	return err
}

// measure runs one comparison.
func measure(ctx context.Context, o *options) (*report.Report, error) {
	b, err := newBench(o)
	if err != nil {
		return nil, err
	}
	err = b.run(ctx)
	return b.report, errors.Join(err, b.close())
}
