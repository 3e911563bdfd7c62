package main

import (
	"flag"
	"fmt"
	"strings"
	"time"
)

// options are the command's flags.
type options struct {
	keys, valueBytes int
	kill             bool
	rest             time.Duration
	binary           string
	flags            []string
	dir, out         string
}

func parse(args []string) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet("grow", flag.ContinueOnError)
	flags := f.String("miruvor-flags", "", "further `flags` of miruvor start, separated by spaces")
	f.StringVar(&o.binary, "miruvor", "", "`path` of miruvor, else it is built")
	f.IntVar(&o.keys, "keys", 1_000_000, "`keys`, of 24 bytes")
	f.IntVar(&o.valueBytes, "value-bytes", 256, "`bytes` of a value")
	f.BoolVar(&o.kill, "kill", false, "kill -9 a node early in each step, and start it again")
	f.DurationVar(&o.rest, "rest", 3*time.Second,
		"a step ends once no copy has moved for this `time`")
	f.StringVar(&o.dir, "dir", "grow-data", "new `directory` on the disk to measure; removed")
	f.StringVar(&o.out, "out", "", "`directory` for grow.txt and grow.json")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	o.flags = strings.Fields(*flags)
	switch {
	case f.NArg() > 0:
		return nil, fmt.Errorf("no argument is expected: %q", f.Args())
	case o.keys < 1000 || o.keys > 100_000_000:
		return nil, fmt.Errorf("--keys: %d is not in 1000 to 100000000", o.keys)
	case o.valueBytes < stampBytes || o.valueBytes > 32<<10:
		return nil, fmt.Errorf("--value-bytes: %d is not in %d to 32768", o.valueBytes, stampBytes)
	}
	return o, nil
}
