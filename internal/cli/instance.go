package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/node"
)

// How long a stopping instance waits for its requests, and then for the transfer of its
// leaderships.
const (
	drainMax    = 5 * time.Second
	handoverMax = 5 * time.Second
	// failedDrainMax is the time for requests if the instance has failed, and can
	// answer only a few.
	failedDrainMax = 500 * time.Millisecond
)

// instanceConfig configures a node and its port for clients.
type instanceConfig struct {
	node node.Config
	// listen has the addresses for clients, at least one.
	listen []listenAddress
	tls    clientTLS
	peers  peerTLS
	users  auth.Policy
	// further are more listeners for clients, metrics those for metrics and health
	// checks.
	further, metrics []net.Listener
	pprof            bool
	// grpc and progressInterval are settings of etcd's API.
	grpc             etcdapi.ServerOptions
	progressInterval time.Duration
	// process has metrics of the process in addition to Go's own; it may be nil.
	process prometheus.Collector
	// auditDropped counts the lines missing in the audit log; it is nil without one.
	auditDropped prometheus.Collector
}

// hostnames returns the known names of the node's machine.
func (c *instanceConfig) hostnames() []string {
	var names []string
	addresses := []string{strings.TrimPrefix(c.node.AdvertiseClient, "https://")}
	for _, l := range c.listen {
		addresses = append(addresses, l.address)
	}
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err == nil && host != "" {
			names = append(names, host)
		}
	}
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	return names
}

// instance is a running node with its port for clients.
type instance struct {
	node    *node.Node
	clients *clientServer
	// failed delivers the error after which the instance can't continue.
	failed chan error
	// ctx ends with stop.
	ctx    context.Context
	cancel context.CancelFunc
	// running counts the goroutine that reads certificates.
	running sync.WaitGroup
}

// listenFor binds an address. An error names the flag.
func listenFor(flag, address string) (net.Listener, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, node.ExplainListen(address, err))
	}
	return listener, nil
}

// startInstance starts a node and serves its clients on listener, which it
// owns from then on. ctx ends the attempts to join a cluster.
func startInstance(
	ctx context.Context, c instanceConfig, listener net.Listener,
) (*instance, error) {
	registry := prometheus.NewRegistry()
	i := &instance{failed: make(chan error, 1)}
	i.ctx, i.cancel = context.WithCancel(context.Background())
	err := i.speakTLS(&c, registry)
	if err == nil {
		i.node, err = node.StartContext(ctx, c.node)
	}
	if err != nil {
		i.cancel()
		return nil, errors.Join(err, listener.Close())
	}
	registry.MustRegister(i.node.Metrics(), i.node.EtcdMetrics(), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if c.process != nil {
		registry.MustRegister(c.process)
	}
	if c.auditDropped != nil {
		registry.MustRegister(c.auditDropped)
	}
	i.clients, err = newClientServer(i.node, &c, registry, listener, i.failed)
	if err != nil {
		i.cancel()
		ctx, cancel := context.WithTimeout(context.Background(), handoverMax)
		defer cancel()
		return nil, errors.Join(err, i.node.Stop(ctx))
	}
	return i, nil
}

// wait returns the error after which the instance can't continue, or nil when ctx ends.
func (i *instance) wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-i.failed:
		return err
	case err := <-i.node.Failed():
		return err
	}
}

// waitReady waits until the instance serves. At growing intervals it calls tell with
// the reason why it does not.
func (i *instance) waitReady(ctx context.Context, tell func(waiting string)) error {
	const tellPauseMax = time.Minute
	tellPause := 2 * time.Second
	told, since := "", time.Now()
	ready := readiness{store: i.node, nodeFailed: i.node.Failed(), portFailed: i.failed}
	ready.waits = func(reason string) {
		if reason != told && time.Since(since) > tellPause {
			told, since = reason, time.Now()
			tellPause = min(2*tellPause, tellPauseMax)
			tell(told)
		}
	}
	err := ready.await(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Cause(ctx)) {
		return i.causeUnlessReady(ctx)
	}
	return err
}

// causeUnlessReady returns why ctx has ended, or nil if the node has become ready since it
// was last asked. It may have served clients by now, so its log must say that it was ready.
func (i *instance) causeUnlessReady(ctx context.Context) error {
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), failedDrainMax)
	defer cancel()
	if status, err := i.node.Status(last); err == nil && status.Ready {
		return nil
	}
	return context.Cause(ctx)
}

// stopAfter stops an instance that has ended with an error, or nil.
func (i *instance) stopAfter(ended error) error {
	if ended != nil {
		return i.stop(failedDrainMax, handoverMax)
	}
	return i.stop(drainMax, handoverMax)
}

// stop waits up to drain for open requests, then stops the node, which has up to
// handover to transfer its leaderships.
func (i *instance) stop(drain, handover time.Duration) error {
	i.cancel()
	i.running.Wait()
	err := i.clients.stop(drain)
	ctx, cancel := context.WithTimeout(context.Background(), handover)
	defer cancel()
	return errors.Join(err, i.node.Stop(ctx))
}
