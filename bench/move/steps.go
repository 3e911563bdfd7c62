package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
)

const (
	valueBytes = 1000
	probeKey   = "probe"
	probePause = 5 * time.Millisecond
)

// move is one run. Each of its steps prints a line.
type move struct {
	options
	out            io.Writer
	shape          load.Shape
	source, target side
}

// side is a cluster with a client.
type side struct {
	nodes  *cluster.Cluster
	client *clientv3.Client
}

// start returns when all nodes serve reads.
func (s *side) start(ctx context.Context, system cluster.System, o *options) (err error) {
	if s.nodes, err = cluster.Start(system, o.dir, o.nodes); err != nil {
		return err
	}
	s.client, err = clientv3.New(clientv3.Config{
		Endpoints: s.nodes.Endpoints, Logger: zap.NewNop(),
	})
	for served := 0; err == nil && served < o.nodes; served++ {
		if _, notYet := s.client.Get(ctx, probeKey); notYet != nil {
			time.Sleep(100 * time.Millisecond)
			served, err = -1, ctx.Err()
		}
	}
	return err
}

func (s *side) stop() (err error) {
	if s.client != nil {
		err = s.client.Close()
	}
	if s.nodes != nil {
		err = errors.Join(err, s.nodes.Stop())
	}
	return err
}

func (m *move) fill(ctx context.Context) error {
	etcd := cluster.Etcd{Binary: m.etcd, Flags: []string{"--quota-backend-bytes=-1"}}
	if err := m.source.start(ctx, etcd, &m.options); err != nil {
		return err
	}
	keys := m.mb * 1_000_000 / valueBytes
	fmt.Fprintf(m.out, "%d MB in %d keys; nodes on each side: %d\n", m.mb, keys, m.nodes)
	m.shape = load.Shape{Keys: load.NewKeys(keys), ValueBytes: valueBytes, Clients: 64}
	writers, err := load.NewClient(m.source.nodes.Endpoints, 1, &m.shape)
	if err != nil {
		return err
	}
	return errors.Join(writers.Fill(ctx), writers.Close())
}

func (m *move) copy(ctx context.Context) error {
	began := time.Now()
	if err := m.target.start(ctx, m.follower(m.source.nodes.Endpoints), &m.options); err != nil {
		return err
	}
	err := m.report("copy: %.1f s", time.Since(began).Seconds())
	return errors.Join(err, m.target.nodes.AwaitIdle(ctx, 0))
}

// follow measures the time from etcd's answer to a put until a watcher of the follower has it.
func (m *move) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	puts, err := load.Find(&m.shape, fmt.Sprint("put@", m.rate))
	if err != nil {
		return err
	}
	writers, err := load.NewClient(m.source.nodes.Endpoints, 1, &m.shape)
	if err != nil {
		return err
	}
	events := m.target.client.Watch(ctx, probeKey)
	var result *load.Result
	lags, err := probeDuring(func() (err error) {
		result, err = writers.Run(ctx, &puts, m.length)
		return errors.Join(err, writers.Close())
	}, func() (time.Duration, error) {
		if _, err := m.source.client.Put(ctx, probeKey, ""); err != nil {
			return 0, err
		}
		answered := time.Now()
		if resp := <-events; len(resp.Events) != 1 {
			return 0, fmt.Errorf("the watch gives %d events: %v", len(resp.Events), resp.Err())
		}
		return time.Since(answered), nil
	})
	if err != nil {
		return err
	}
	return m.report("lag at %.0f puts a second: %s", result.PerSecond(), lags)
}

// promote measures the latency of puts through the follower. The longest is the pause.
func (m *move) promote(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, m.miruvor, "promote",
		"--endpoints", m.target.nodes.Endpoints[0])
	cmd.Stderr = m.out
	began := time.Now()
	latencies, err := probeDuring(cmd.Run, func() (time.Duration, error) {
		sent := time.Now()
		_, err := m.target.client.Put(ctx, probeKey, "")
		return time.Since(sent), err
	})
	if err != nil {
		return err
	}
	return m.report("puts in the %.1f s of promote: %s", time.Since(began).Seconds(), latencies)
}

// probeDuring repeats probe while work runs and once after it, and summarizes its results.
func probeDuring(work func() error, probe func() (time.Duration, error)) (string, error) {
	done := make(chan error, 1)
	go func() { done <- work() }()
	var millis []float64
	for last := false; !last; time.Sleep(probePause) {
		last = len(done) > 0
		d, err := probe()
		if err != nil {
			return "", errors.Join(err, <-done)
		}
		millis = append(millis, d.Seconds()*1000)
	}
	slices.Sort(millis)
	n := len(millis)
	return fmt.Sprintf("median %.1f ms, p99 %.1f ms, longest %.1f ms",
		millis[n/2], millis[n*99/100], millis[n-1]), <-done
}

// report prints a line, with the most memory that a node of Miruvor has had so far.
func (m *move) report(format string, args ...any) error {
	peak, err := m.target.nodes.PeakResident()
	if err == nil {
		_, err = fmt.Fprintf(m.out, format+"; peak memory %d MiB\n", append(args, peak>>20)...)
	}
	return err
}
