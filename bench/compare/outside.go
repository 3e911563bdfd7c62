package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
)

// program is a load generator that others wrote. The module bench/outside pins them.
type program struct {
	title string
	pkg   string
	// flags has the arguments of all its rows, with the placeholders of bench.arguments.
	flags string
	// load, if set, has the arguments that put the program's own records, once for each cluster.
	load string
}

var (
	etcdBenchmark = &program{
		title: "etcd's benchmark", pkg: "go.etcd.io/etcd/v3/tools/benchmark",
		flags: "--endpoints=ENDPOINTS --conns=CONNECTIONS --clients=CLIENTS --precise",
	}
	goYCSB = &program{
		title: "go-ycsb", pkg: "./ycsb",
		flags: "etcd.endpoints=ENDPOINTS threadcount=CLIENTS recordcount=KEYS " +
			"operationcount=TOTAL measurement.interval=86400 silence=false",
		load: "dotransactions=false",
	}
)

// outsideRow is a row whose load is a program.
type outsideRow struct {
	*program
	title string
	args  string
	// perSecond times --seconds is the number of operations in a slice: the programs run for a
	// count, not for a time.
	perSecond int
	parse     func(output string, total int) (outcome, error)
}

// latencyWatchers is the number of watchers that watch-latency has by default.
const latencyWatchers = 100

// outsideRows are by name. Those of YCSB have the settings of go-ycsb's workload files.
var outsideRows = map[string]outsideRow{
	"benchmark-put": {
		etcdBenchmark, "benchmark put",
		"put --total=TOTAL --key-space-size=KEYS --val-size=BYTES", 5000, parseBenchmark,
	},
	"benchmark-range": {
		etcdBenchmark, "benchmark range", "range FIRST --total=TOTAL", 10_000, parseBenchmark,
	},
	"benchmark-txn-mixed": {
		etcdBenchmark, "benchmark txn-mixed",
		"txn-mixed --total=TOTAL --key-space-size=KEYS --val-size=BYTES", 500, parseBenchmark,
	},
	"benchmark-stm": {
		etcdBenchmark, "benchmark stm",
		"stm --total=TOTAL --keys=KEYS --keys-per-txn=2 --val-size=BYTES", 2000, parseBenchmark,
	},
	"benchmark-watch-latency": {
		etcdBenchmark, "benchmark watch-latency",
		"watch-latency --put-total=TOTAL --val-size=BYTES", 100, parseWatchLatency,
	},
	"ycsb-a": {goYCSB, "YCSB A", "readproportion=0.5 updateproportion=0.5", 5000, parseYCSB},
	"ycsb-c": {goYCSB, "YCSB C", "readproportion=1 updateproportion=0", 8000, parseYCSB},
	"ycsb-e": {
		goYCSB, "YCSB E", "readproportion=0 updateproportion=0 scanproportion=0.95 " +
			"insertproportion=0.05 maxscanlength=1", 1000, parseYCSB,
	},
}

// programs returns the titles of the programs that the rows run.
func (o *options) programs() (titles []string) {
	for _, name := range o.rows {
		if row, ok := outsideRows[name]; ok && !slices.Contains(titles, row.program.title) {
			titles = append(titles, row.program.title)
		}
	}
	return titles
}

// checkOutside refuses what the programs are not told of.
func (o *options) checkOutside() error {
	if len(o.programs()) > 0 && (o.withTLS || o.tenants || len(o.sizes) > 0 || o.profiles != "") {
		return errors.New("rows of other programs exclude TLS, --tenants, --sizes and --profiles")
	}
	return nil
}

// total returns the number of operations in a slice of a row.
func (o *options) total(row outsideRow) int {
	return max(int(float64(row.perSecond)*o.measured.length.Seconds()), o.shape.clients)
}

// prepareOutside builds the programs of the rows, and lets them put their records.
func (b *bench) prepareOutside(ctx context.Context) error {
	b.programs = map[*program]string{}
	for _, name := range b.options.rows {
		row, ok := outsideRows[name]
		if !ok || b.programs[row.program] != "" {
			continue
		}
		var err error
		if b.programs[row.program], err = cluster.BuildOutside(b.options.dir, row.pkg); err != nil {
			return err
		}
		if row.load == "" {
			continue
		}
		row.args = row.load
		for _, s := range b.servers {
			_, err := b.runOutside(ctx, s, row, b.options.shape.keys)
			if err := errors.Join(err, s.AwaitIdle(ctx, 0)); err != nil {
				return fmt.Errorf("records of %s in %s: %w", row.program.title, s.title, err)
			}
		}
	}
	return nil
}

// runOutside runs a row's program for a total of operations.
func (b *bench) runOutside(
	ctx context.Context, s *server, row outsideRow, total int,
) (outcome, error) {
	// The programs wait forever for an answer or an event.
	limit := time.Minute + 20*time.Second*time.Duration(total)/time.Duration(row.perSecond)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, b.programs[row.program], b.arguments(s, row, total)...)
	var output, log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &log
	if err := cmd.Run(); err != nil {
		return outcome{}, fmt.Errorf("%w\n%s", errors.Join(err, ctx.Err()),
			lastLines(log.String()+output.String()))
	}
	o, err := row.parse(output.String(), total)
	if err != nil {
		return outcome{}, fmt.Errorf("%w\n%s", err, lastLines(output.String()))
	}
	o.clientCPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return o, nil
}

func (b *bench) arguments(s *server, row outsideRow, total int) []string {
	shape := b.options.shape
	return strings.Fields(strings.NewReplacer(
		"ENDPOINTS", strings.Join(s.Endpoints, ","),
		"CONNECTIONS", fmt.Sprint(shape.perEndpoint),
		"CLIENTS", fmt.Sprint(shape.clients),
		"KEYS", fmt.Sprint(shape.keys),
		"BYTES", fmt.Sprint(shape.valueBytes),
		"FIRST", string(b.shape.Keys[0]),
		"TOTAL", fmt.Sprint(total),
	).Replace(row.args + " " + row.flags))
}

// lastLines returns as much of an output as an error shows.
func lastLines(output string) string {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	return strings.Join(lines[max(0, len(lines)-8):], "\n")
}
