package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
	"github.com/miruvor/miruvor/internal/api/httpclient"
)

const (
	// slice is the time of one sample.
	slice = 5 * time.Second
	// fillMax is how long the first nodes may take until they have leaders.
	fillMax = time.Minute
)

// sample is what the clients have seen in a slice that ends at a time.
type sample struct {
	at, p99       time.Duration
	perSecond     float64
	failures      int64
	nodes, shards int
}

// growth is a run.
type growth struct {
	*options
	cluster *cluster.Cluster
	began   time.Time
	samples []sample
}

func (o *options) measure(ctx context.Context) (_ []sample, err error) {
	g := &growth{options: o}
	if g.cluster, err = o.start(); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, g.cluster.Stop()) }()
	founders := g.cluster.Endpoints
	if err := g.fill(ctx); err != nil {
		return nil, err
	}
	g.began = time.Now()
	if err := g.load(ctx, founders, g.until(o.before)); err != nil {
		return nil, err
	}
	joining, joined := context.WithCancel(ctx)
	failed := make(chan error, 1)
	go func() {
		defer joined()
		failed <- g.join()
	}()
	err = g.load(ctx, founders, func() bool { return joining.Err() != nil })
	if err := errors.Join(err, <-failed); err != nil {
		return nil, err
	}
	err = g.load(ctx, g.cluster.Endpoints, g.until(o.before+o.after))
	return g.samples, err
}

func (g *growth) until(d time.Duration) func() bool {
	return func() bool { return time.Since(g.began) >= d }
}

func (g *growth) fill(ctx context.Context) error {
	client, err := load.NewClient(g.cluster.Endpoints, 1, &g.shape)
	if err != nil {
		return err
	}
	for began := time.Now(); ; time.Sleep(time.Second) {
		if err = client.Fill(ctx); err == nil || ctx.Err() != nil || time.Since(began) > fillMax {
			return errors.Join(err, client.Close())
		}
	}
}

func (g *growth) join() error {
	for len(g.cluster.Endpoints) < g.nodes {
		if err := g.cluster.Add("--join", g.cluster.Peer(0)); err != nil {
			return err
		}
	}
	return nil
}

// load takes samples with the clients of some nodes, until isOver.
func (g *growth) load(ctx context.Context, endpoints []string, isOver func() bool) (err error) {
	w, err := load.Find(&g.shape, g.row)
	if err != nil {
		return err
	}
	w.Clients *= len(endpoints)
	client, err := load.NewClient(endpoints, 2, &g.shape)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	first, err := httpclient.New(httpclient.Options{Endpoints: endpoints[:1]})
	if err != nil {
		return err
	}
	defer first.Close()
	for !isOver() {
		result, err := client.Run(ctx, &w, slice)
		if err != nil {
			return err
		}
		s := sample{
			at: time.Since(g.began), perSecond: result.PerSecond(), nodes: len(endpoints),
			p99: result.Latency.Quantile(0.99), failures: result.Timeouts.Load() + result.Failures.Load(),
		}
		if s.shards, err = countShards(ctx, first); err != nil {
			return err
		}
		fmt.Printf("%4.0f s  %d nodes  %2d shards  %5.0f/s  p99 %5d ms  %d failed\n", s.at.Seconds(),
			s.nodes, s.shards, s.perSecond, s.p99.Milliseconds(), s.failures)
		if last := result.LastFailure.Load(); last != nil {
			fmt.Println("        the last with:", *last)
		}
		g.samples = append(g.samples, s)
	}
	return nil
}
