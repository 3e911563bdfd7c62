package ctl

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/bench"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

const benchDurationDefault = 10 * time.Second

type benchCommand struct {
	*Remote
	config bench.Config
	output *term.Choice
	// remove names a run whose keys are to be deleted.
	remove string
}

func newBench() *cobra.Command {
	b := &benchCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "bench [put | get | mixed]",
		Short: "Put load on a cluster, and measure throughput and latency",
		Long: `Put load on a cluster, and measure throughput, latency and errors. Each client
sends one request at a time; the clients spread over the endpoints. Before reads,
every key is put once.

Each run has keys of its own, such as k3/bench/7x2kq/00000042, where 7x2kq names the
run. Their beginnings spread over all shards; with --prefix they begin with that. They
are deleted at the end, also after an error or Ctrl-C. If the command is killed,
--remove 7x2kq deletes them. Deleted keys take space until the next compaction.`,
		Example: `  miruvor bench
  miruvor bench put --clients 256 --duration 30s --value-size 1000
  miruvor bench get --total 100000 --endpoints 127.0.0.1:2379,127.0.0.1:22379`,
		Args:              cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs),
		ValidArgs:         []string{"put", "get", "mixed"},
		ValidArgsFunction: nil,
		RunE:              b.run,
	}
	b.Remote = AddRemote(cmd)
	flags := cmd.Flags()
	flags.IntVar(&b.config.Clients, "clients", 64, "number of clients")
	flags.DurationVar(&b.config.Duration, "duration", benchDurationDefault, "how long to measure")
	flags.Int64Var(&b.config.Total, "total", 0, "stop after this many operations, not after a time")
	flags.IntVar(&b.config.Rate, "rate", 0, "requests a second; 0 is as many as possible")
	flags.IntVar(&b.config.ReadPercent, "reads", 50, "percentage of reads in mixed")
	flags.BoolVar(&b.config.Serializable, "serializable", false,
		"read the endpoint's own replica: lower latency, but\npossibly stale")
	flags.IntVar(&b.config.Keys, "keys", 10_000, "number of different keys")
	term.AddSize(flags, &b.config.KeyBytes, "key-size", 24, "size of a key")
	term.AddSize(flags, &b.config.ValueBytes, "value-size", 100, "size of a value, such as 4KiB")
	flags.StringVar(&b.config.Prefix, "prefix", "", "begin every key with this")
	flags.Uint64Var(&b.config.Seed, "seed", 1, "the same seed chooses the same keys")
	flags.StringVar(&b.remove, "remove", "", "delete the keys of a run that was killed, and stop")
	term.AddChoice(cmd, b.output, "output", "o", "output format")
	return cmd
}

func (b *benchCommand) run(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("remove") {
		return b.removeRun(cmd)
	}
	if err := b.dropFrozenEndpoints(cmd); err != nil {
		return err
	}
	if err := b.complete(cmd, args); err != nil {
		return err
	}
	if err := b.do(cmd, readsAllShards); err != nil {
		return err
	}
	b.config.User, b.config.Password = b.signIn.user, b.signIn.password
	b.config.Tenant = b.signIn.tenant
	run := bench.NewRun()
	b.config.SetRun(run)
	fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: this run is called %s; if it is killed, its keys are "+
		"deleted by: %s\n", run, b.removal(run))
	line := term.NewStatusLine(cmd.ErrOrStderr())
	report, err := bench.Run(cmd.Context(), b.config, func(p bench.Progress) {
		line.Show(b.describe(p))
	})
	line.Clear()
	err = b.finish(cmd, &report, term.Ended(cmd.Context(), err))
	if !report.Wrote {
		return err
	}
	// A signal ends the load, but not the cleaning after it; a second one does.
	left := b.newCleaning(b.config.Prefixes(), line)
	if cause := left.run(context.WithoutCancel(cmd.Context()), report.Unsure); cause != nil {
		return errors.Join(err, fmt.Errorf("test keys are left in the store (%w); to delete "+
			"them, type %s", cause, b.removal(run)))
	}
	return err
}

// dropFrozenEndpoints keeps the load from nodes at which each call would fail.
func (b *benchCommand) dropFrozenEndpoints(cmd *cobra.Command) error {
	return b.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		var live []string
		for at, endpoint := range b.endpoints {
			if client.IsFrozen(ctx, at) {
				fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: %s does not answer, and gets no load\n",
					endpoint)
			} else {
				live = append(live, endpoint)
			}
		}
		if len(live) > 0 {
			b.endpoints = live
		}
		return nil
	})
}

// readsAllShards fails if a shard can't be read: the load would then end without a
// result, and its keys could not be deleted.
func readsAllShards(ctx context.Context, client *httpclient.Client) error {
	status, err := client.Status(ctx)
	if err != nil {
		return err
	}
	for _, shard := range status.Shards {
		if shard.ID.IsSystem() {
			continue
		}
		key := shard.Start
		if len(key) == 0 {
			key = []byte{0}
		}
		req := kv.RangeRequest{Range: kv.PointRange(key), KeysOnly: true}
		if _, err := client.Range(ctx, req); err != nil {
			return err
		}
	}
	return nil
}

// finish prints the measurements, if there are any.
func (b *benchCommand) finish(cmd *cobra.Command, report *bench.Report, err error) error {
	if err != nil && (!errors.Is(err, term.ErrInterrupted) || report.Done() == 0) {
		return err
	}
	if printErr := b.print(cmd.OutOrStdout(), report); printErr != nil {
		return printErr
	}
	if err == nil && report.Done() == 0 {
		return errors.New("no operation succeeded")
	}
	return err
}

// complete sets the configuration from the flags, and refuses invalid ones.
func (b *benchCommand) complete(cmd *cobra.Command, args []string) error {
	b.config.Work = bench.Mixed
	if len(args) == 1 {
		b.config.Work = bench.Work(args[0])
	}
	if cmd.Flags().Changed("total") {
		if cmd.Flags().Changed("duration") {
			return term.Usagef("--total and --duration exclude each other")
		}
		if b.config.Total <= 0 {
			return term.Usagef("--total is %d, it must be positive", b.config.Total)
		}
		b.config.Duration = 0
	}
	b.config.Timeout = b.timeout
	for i, endpoint := range b.endpoints {
		target, isTLS := strings.CutPrefix(endpoint, "https://")
		if i > 0 && isTLS != (b.config.TLS != nil) {
			return term.Usagef("--endpoints: all must speak TLS, or none")
		}
		if isTLS {
			b.config.TLS = cmp.Or(b.tls.config, &tls.Config{MinVersion: tls.VersionTLS12})
		}
		b.config.Targets = append(b.config.Targets, target)
	}
	if err := b.config.Validate(); err != nil {
		return term.Usage(err)
	}
	return nil
}

// describe describes the progress of a load.
func (b *benchCommand) describe(p bench.Progress) string {
	switch {
	case p.Phase == bench.Fill:
		return fmt.Sprintf("writing test keys %s of %s",
			notation.Grouped(min(p.Done, p.Total)), notation.Grouped(p.Total))
	case p.Total > 0:
		return fmt.Sprintf("measuring %s of %s operations",
			notation.Grouped(min(p.Done, p.Total)), notation.Grouped(p.Total))
	}
	return fmt.Sprintf("measuring %.1f of %.1f s",
		min(p.Elapsed, b.config.Duration).Seconds(), b.config.Duration.Seconds())
}

func (b *benchCommand) print(out io.Writer, r *bench.Report) error {
	if b.output.Value == term.OutputJSON {
		return term.PrintJSON(out, r)
	}
	fmt.Fprintf(out, "%s, %d clients, %.1f s, %s\n\n", r.Work, r.Clients, r.Seconds,
		strings.Join(r.Targets, " "))
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\tdone\tper second\tmean\tp50\tp90\tp99\tp99.9\tmax\t")
	for _, op := range r.Operations {
		l := &op.Latency
		fmt.Fprintf(table, "%s\t%d\t%.0f\t", op.Name, op.Done, op.PerSecond)
		for _, micros := range []int64{
			l.MeanMicros, l.P50Micros, l.P90Micros, l.P99Micros, l.P999Micros, l.MaxMicros,
		} {
			fmt.Fprintf(table, "%.2f ms\t", float64(micros)/1000)
		}
		fmt.Fprintln(table)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	for _, op := range r.Operations {
		if op.Missing > 0 {
			fmt.Fprintf(out, "\n%d of the gets found no key\n", op.Missing)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(r.Errors)) {
		fmt.Fprintf(out, "\n%d failed: %s", r.Errors[kind], kind)
	}
	if len(r.Errors) > 0 {
		fmt.Fprintln(out)
	}
	return nil
}
