package main

import (
	"compress/gzip"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/netlab"
)

// The exit codes.
const (
	exitBad        = 1
	exitUsage      = 2
	exitNotAllowed = 77
)

func main() {
	if os.Getenv(nodeVariable) != "" {
		os.Exit(nodeMain())
	}
	os.Exit(start())
}

// options are the flags.
type options struct {
	run
	shards int
	list   bool
	claims bool
	judge  string
}

func parse() (*options, error) {
	o := &options{run: run{out: os.Stdout}}
	c := &o.config
	flag.DurationVar(&o.time, "time", 2*time.Minute, "how long the schedule is")
	flag.Uint64Var(&c.seed, "seed", 1, "what schedule and load are drawn from")
	flag.IntVar(&c.nodes, "nodes", 3, "how many nodes, 3 to 9")
	flag.IntVar(&c.replicas, "replicas", 3, "how many of them hold a shard, at most")
	flag.IntVar(&o.shards, "shards", 4, "how many shards, 1 to 8")
	flag.IntVar(&c.tenants, "tenants", 0, "how many tenants beside the default one, up to 8")
	flag.StringVar(&c.readMode, "read-mode", "quorum",
		"lease, or quorum: then clocks jump as well")
	flag.Func("engines", "pebble,rocksdb: the storage engines of the nodes, in turn;\n"+
		"rocksdb needs -tags rocksdb", c.setEngines)
	flag.DurationVar(&o.pause, "pause", 30*time.Millisecond,
		"mean time between the calls of a client")
	flag.StringVar(&c.dir, "out", "", "new directory for data, logs, history and report")
	flag.BoolVar(&o.list, "list", false, "only print the schedule")
	flag.BoolVar(&o.claims, "claims", false,
		"instead of a schedule, check what status and events say of gray failures")
	flag.StringVar(&o.judge, "judge", "", "only judge a history.jsonl.gz again")
	only := flag.String("only", "", "the kinds of faults there are, with commas; all if empty")
	bug := flag.String("mutant", "",
		"a deliberate bug that the nodes have (internal/testing/mutant)")
	flag.Parse()
	var err error
	if c.only, err = kindsNamed(*only, o.claims); err != nil {
		return nil, err
	}
	if c.mutant, err = mutant.Named(*bug); err != nil {
		return nil, fmt.Errorf("-mutant: %w", err)
	}
	switch {
	case flag.NArg() > 0:
		return nil, fmt.Errorf("%q is no flag", flag.Arg(0))
	case c.nodes < 3 || c.nodes > 9:
		return nil, fmt.Errorf("-nodes is %d, it must be from 3 to 9", c.nodes)
	case c.replicas < 3 || c.replicas > c.nodes:
		return nil, fmt.Errorf("-replicas is %d, it must be from 3 to %d", c.replicas, c.nodes)
	case o.shards < 1 || o.shards > 8:
		return nil, fmt.Errorf("-shards is %d, it must be from 1 to 8", o.shards)
	case c.tenants < 0 || c.tenants > 8:
		return nil, fmt.Errorf("-tenants is %d, it must be from 0 to 8", c.tenants)
	case c.readMode != "lease" && c.readMode != "quorum":
		return nil, fmt.Errorf("-read-mode is %q, it must be lease or quorum", c.readMode)
	case o.claims && (c.tenants > 0 || o.list):
		return nil, errors.New("-claims has no tenants, and no schedule to list")
	case o.pause <= 0:
		return nil, fmt.Errorf("-pause is %v, it must be more than 0", o.pause)
	case c.dir == "" && !o.list && o.judge == "":
		return nil, errors.New("-out is needed, a directory that is not there yet")
	}
	c.splitAt = drive.Splits(o.shards)
	if !o.claims { // beside a disk in memory, the others would be slow
		c.small = (c.nodes - 1) / 2
	}
	return o, nil
}

// setEngines sets the storage engines. They must keep files, and be part of this
// program.
func (c *clusterConfig) setEngines(list string) error {
	c.engines = strings.Split(list, ",")
	for _, name := range c.engines {
		if name == string(storage.Memory) {
			return errors.New("memory loses what the faults must not lose")
		}
		if err := storage.Name(name).Check(); err != nil {
			return err
		}
	}
	return nil
}

// kindsNamed returns the kinds of faults in a list of names, all if it is empty.
func kindsNamed(list string, gray bool) ([]string, error) {
	if list == "" {
		return nil, nil
	}
	only := strings.Split(list, ",")
	for _, name := range only {
		known := slices.ContainsFunc(kinds, func(k kind) bool { return k.name == name })
		if gray {
			known = slices.ContainsFunc(grayFailures, func(g grayFailure) bool {
				return g.name == name
			})
		}
		if !known {
			return nil, fmt.Errorf("-only: there is no kind of fault called %q", name)
		}
	}
	return only, nil
}

// startWithBugs runs this program again, compiled with the deliberate bugs.
func startWithBugs() int {
	dir, err := os.MkdirTemp("", "nemesis")
	if err != nil {
		fmt.Fprintln(os.Stderr, "nemesis:", err)
		return exitBad
	}
	defer func() { _ = os.RemoveAll(dir) }()
	binary := filepath.Join(dir, "nemesis")
	err = mutant.Build(mutant.Patches(), "build", "-o", binary,
		"github.com/miruvor/miruvor/nemesis")
	if err != nil {
		fmt.Fprintln(os.Stderr, "nemesis: compile the nodes with -mutant:", err)
		return exitBad
	}
	again := exec.Command(binary, os.Args[1:]...)
	again.Stdin, again.Stdout, again.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := again.Run(); again.ProcessState == nil {
		fmt.Fprintln(os.Stderr, "nemesis:", err)
		return exitBad
	}
	return again.ProcessState.ExitCode()
}

func start() int {
	o, err := parse()
	if err != nil {
		fmt.Fprintln(os.Stderr, "nemesis:", err)
		return exitUsage
	}
	if o.list {
		newSchedule(o.config).list(os.Stdout, o.time)
		return 0
	}
	if o.judge != "" {
		return exitCode(judgeAgain(o.judge))
	}
	if o.config.mutant != mutant.None && !mutant.Planted {
		return startWithBugs()
	}
	inside, code, err := netlab.Isolated()
	if err == nil && !inside {
		return code
	}
	if err == nil {
		err = o.runAndReport()
	}
	return exitCode(err)
}

// exitCode returns the exit code for an error.
func exitCode(err error) int {
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, "nemesis:", err)
	if errors.Is(err, netlab.ErrNotAllowed) {
		return exitNotAllowed
	}
	return exitBad
}

// errBad says that the run has found a problem.
var errBad = errors.New("not all is well, see the report")

func (o *options) runAndReport() error {
	if err := os.Mkdir(o.config.dir, 0o755); err != nil {
		return fmt.Errorf("-out: %w", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if o.claims {
		return claims{&o.run}.do(ctx)
	}
	if err := o.do(ctx); err != nil {
		return err
	}
	v, err := o.judgeLoad(o.load)
	if err := errors.Join(err, o.judgeTenants()); err != nil {
		return err
	}
	r := newReport(&o.run, v)
	if err := r.write(); err != nil {
		return err
	}
	fmt.Fprintf(o.out, "%s; %s/report.md\n", r.result(), o.config.dir)
	if len(r.problems) > 0 {
		return errBad
	}
	return nil
}

// judgeAgain judges the stored history of a run.
func judgeAgain(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	packed, err := gzip.NewReader(file)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	h, err := history.Read(packed)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	v := h.Judge()
	fmt.Printf("%d calls, %d answered; %d revisions up to %d; %d watches told %d times\n",
		v.Calls, v.Answered, v.Revisions, h.Seen(), v.Watches, v.Told)
	for _, p := range v.Problems {
		fmt.Printf("\n%.1f s: %v\n", p.At.Seconds(), p)
	}
	if len(v.Problems) > 0 {
		return fmt.Errorf("%d problems", len(v.Problems))
	}
	fmt.Println("nothing contradicts")
	return nil
}
