package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/bench/report"
)

// curve has flags with a value for each point. The first one is the axis of the plot.
type curve []curveFlag

type curveFlag struct {
	name   string
	values []int
}

var curveFlags = []string{
	"keys", "key-bytes", "versions", "value-bytes", "clients", "connections", "shards",
	"idle-shards", "nodes", "watchers", "round-trip-ms",
}

// add takes a value of --curve.
func (c *curve) add(text string) error {
	name, list, _ := strings.Cut(text, "=")
	if !slices.Contains(curveFlags, name) {
		return fmt.Errorf("it must be FLAG=VALUES, with a flag of %v", curveFlags)
	}
	f := curveFlag{name: name}
	for word := range strings.SplitSeq(list, ",") {
		value, err := strconv.Atoi(word)
		if err != nil || value < 1 {
			return fmt.Errorf("%q is no number above 0", word)
		}
		f.values = append(f.values, value)
	}
	if len(*c) > 0 && len(f.values) != len((*c)[0].values) {
		return fmt.Errorf("it must have as many values as %s", (*c)[0].name)
	}
	*c = append(*c, f)
	return nil
}

// points returns the options of each point. args are those of the command.
func (c curve) points(args []string) ([]*options, error) {
	var list []*options
	for i := range c[0].values {
		all := slices.Clone(args)
		for _, f := range c {
			all = append(all, fmt.Sprintf("--%s=%d", f.name, f.values[i]))
		}
		o, err := parse(all)
		if err != nil {
			return nil, err
		}
		list = append(list, o)
	}
	return list, nil
}

// measure runs a comparison for each point, with new clusters. After an error it still returns
// the points before.
func (c curve) measure(ctx context.Context, args []string) (result, error) {
	points, err := c.points(args)
	all := &report.Curve{Over: c[0].name}
	for i, o := range points {
		var r *report.Report
		if r, err = measure(ctx, o); err != nil {
			break
		}
		all.Points = append(all.Points, report.Point{At: c[0].values[i], Report: r})
	}
	if len(all.Points) == 0 {
		return nil, err
	}
	return all, err
}
