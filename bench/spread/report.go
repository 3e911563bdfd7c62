package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/testing/plot"
)

// countShards returns the number of shards with keys.
func countShards(ctx context.Context, c *httpclient.Client) (int, error) {
	shards, err := c.Shards(ctx)
	return len(shards) - 1, err
}

// lastMinute is how much of the end of a run the summary compares with its beginning.
const lastMinute = int(time.Minute / slice)

// summary compares the medians of the first nodes' samples and of the last minute.
func summary(samples []sample) string {
	var before, after []float64
	failures := int64(0)
	for i, s := range samples {
		if failures += s.failures; s.nodes == samples[0].nodes {
			before = append(before, s.perSecond)
		}
		if i >= len(samples)-lastMinute {
			after = append(after, s.perSecond)
		}
	}
	last := samples[len(samples)-1]
	return fmt.Sprintf("%.0f a second with %d nodes; %.0f in the last minute, with %d nodes and %d "+
		"shards: %.1f times as many. %d requests failed.", median(before), samples[0].nodes,
		median(after), last.nodes, last.shards, median(after)/median(before), failures)
}

func median(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

func (o *options) draw(samples []sample) error {
	series := func(name string, value func(sample) float64) plot.Series {
		line := plot.Series{Name: name}
		for _, s := range samples {
			line.Points = append(line.Points, plot.Point{At: s.at.Seconds(), Value: value(s)})
		}
		return line
	}
	chart := plot.Chart{
		Title: fmt.Sprintf("%d nodes become %d, and nobody touches a shard", o.founders, o.nodes),
		Caption: []string{
			fmt.Sprintf("Each node has a link of %d Mbit/s and %d clients. The load is %s, with "+
				"values of %d bytes.", o.mbit, o.shape.Clients, o.row, o.shape.ValueBytes),
		},
		To:    samples[len(samples)-1].at.Seconds(),
		Marks: []plot.Mark{{At: o.before.Seconds(), Text: "the other nodes start"}},
		Panels: []plot.Panel{
			{Title: "requests a second", Series: []plot.Series{
				series("answered", func(s sample) float64 { return s.perSecond }),
			}},
			{Title: "p99 latency, ms", Series: []plot.Series{
				series("p99", func(s sample) float64 { return float64(s.p99.Milliseconds()) }),
			}},
			{Title: "the cluster", Series: []plot.Series{
				series("nodes", func(s sample) float64 { return float64(s.nodes) }),
				series("shards", func(s sample) float64 { return float64(s.shards) }),
			}},
		},
	}
	f, err := os.Create(o.plot)
	if err != nil {
		return err
	}
	return errors.Join(chart.WriteSVG(f), f.Close())
}
