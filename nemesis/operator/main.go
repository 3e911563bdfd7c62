package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

// The exit codes.
const (
	exitBad        = 1
	exitUsage      = 2
	exitNotAllowed = 77
)

// options are the flags, and what follows from them.
type options struct {
	seed                  uint64
	program, rocksdb, dir string
	parallel              int
	list                  bool
	scripts               []script
	// older is the program of the previous release, if a script begins with that.
	older string
}

func main() {
	o, err := parse()
	exitIf(err, exitUsage)
	if o.list {
		for _, s := range o.scripts {
			fmt.Println(s)
		}
		return
	}
	exitIf(o.buildRelease(), exitBad) // while there is a network
	inside, code, err := isolated()
	exitIf(err, exitNotAllowed)
	if !inside {
		os.Exit(code)
	}
	exitIf(o.run(), exitBad)
}

func exitIf(err error, code int) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "operator:", err)
		os.Exit(code)
	}
}

func parse() (*options, error) {
	o := &options{}
	pathFlag(&o.program, "program", "the miruvor to test")
	pathFlag(&o.rocksdb, "rocksdb", "the same with RocksDB; without it no set-up has that engine")
	pathFlag(&o.dir, "out", "new directory for commands, logs and data")
	flag.Uint64Var(&o.seed, "seed", 1, "what set-ups and procedures are drawn from")
	flag.IntVar(&o.parallel, "parallel", 4, "how many clusters run at once")
	flag.BoolVar(&o.list, "list", false, "only print the scripts")
	sample := flag.Bool("sample", false, "cover each feature and quick procedure, not each pair")
	flag.Func("script", "run this line of -list instead of a plan; may be repeated",
		func(text string) error {
			s, err := parseScript(text)
			o.scripts = append(o.scripts, s)
			return err
		})
	flag.Parse()
	switch {
	case flag.NArg() > 0:
		return nil, fmt.Errorf("%q is no flag", flag.Arg(0))
	case strings.Contains(o.dir, " "):
		return nil, fmt.Errorf("-out is %q, it must have no space", o.dir)
	case o.parallel < 1:
		return nil, fmt.Errorf("-parallel is %d, it must be at least 1", o.parallel)
	case !o.list && (o.program == "" || o.dir == ""):
		return nil, errors.New("-program and -out are needed")
	}
	available := allSetups()
	if o.rocksdb == "" {
		available = slices.DeleteFunc(available, func(s setup) bool { return s.has(rocksDB) })
		if slices.ContainsFunc(o.scripts, func(s script) bool { return s.has(rocksDB) }) {
			return nil, errors.New("-script needs -rocksdb")
		}
	}
	if o.scripts == nil {
		goal := everyPair
		if *sample {
			goal = everySingle
		}
		o.scripts = goal.plan(o.seed, available)
	}
	return o, nil
}

func pathFlag(path *string, name, usage string) {
	flag.Func(name, usage, func(text string) (err error) {
		*path, err = filepath.Abs(text)
		return err
	})
}

func (o *options) buildRelease() (err error) {
	if slices.ContainsFunc(o.scripts, func(s script) bool { return s.has(olderRelease) }) {
		o.older, err = processes.BuildRelease(context.Background(), previousCommit)
	}
	return err
}

// run runs all scripts, even after one has failed.
func (o *options) run() error {
	if err := os.Mkdir(o.dir, 0o755); err != nil {
		return fmt.Errorf("-out: %w", err)
	}
	passed, failures := make([]script, len(o.scripts)), make([]error, len(o.scripts))
	slots := make(chan struct{}, o.parallel)
	var running sync.WaitGroup
	for i, s := range o.scripts {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			dir := filepath.Join(o.dir, fmt.Sprint(i+1))
			var err error
			if passed[i], err = o.runScript(s, dir); err != nil {
				failures[i] = fmt.Errorf("see %s", filepath.Join(dir, transcriptName))
				fmt.Printf("FAIL %d: -seed %d -script '%v'\n%v\n", i+1, o.seed, s, err)
				return
			}
			fmt.Printf("ok   %d: %v\n", i+1, s)
		})
	}
	running.Wait()
	return errors.Join(append(failures, o.reportPairs(passed))...)
}

// reportPairs counts the pairs that have passed, and lists all in a file.
func (o *options) reportPairs(passed []script) error {
	all, covered := everyPair.possible(allSetups()), everyPair.coveredBy(passed...)
	var text strings.Builder
	for _, pair := range slices.Sorted(maps.Keys(all)) {
		result := "open"
		if covered[pair] {
			result = "passed"
		}
		fmt.Fprintf(&text, "%s\t%s\n", result, pair)
	}
	path := filepath.Join(o.dir, "pairs.txt")
	fmt.Printf("%d of %d pairs have passed; %s\n", len(covered), len(all), path)
	return os.WriteFile(path, []byte(text.String()), 0o644)
}
