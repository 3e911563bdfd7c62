// Package server assembles a running node with its listeners.
package server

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
	DrainMax    = 5 * time.Second
	HandoverMax = 5 * time.Second
	// failedDrainMax is the time for requests if the instance has failed, and can
	// answer only a few.
	failedDrainMax = 500 * time.Millisecond
)

// InstanceConfig configures a node and its port for clients.
type InstanceConfig struct {
	Node node.Config
	// Listen has the addresses for clients, at least one.
	Listen []ListenAddress
	Tls    ClientTLS
	Peers  PeerTLS
	Users  auth.Policy
	// Further are more listeners for clients, metrics those for metrics and health
	// checks.
	Further, Metrics []net.Listener
	Pprof            bool
	// Grpc and ProgressInterval are settings of etcd's API.
	Grpc             etcdapi.ServerOptions
	ProgressInterval time.Duration
	// Process has metrics of the process in addition to Go's own; it may be nil.
	Process prometheus.Collector
	// AuditDropped counts the lines missing in the audit log; it is nil without one.
	AuditDropped prometheus.Collector
}

// hostnames returns the known names of the node's machine.
func (c *InstanceConfig) hostnames() []string {
	var names []string
	addresses := []string{strings.TrimPrefix(c.Node.AdvertiseClient, "https://")}
	for _, l := range c.Listen {
		addresses = append(addresses, l.Address)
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

// Server is a running node with its port for clients.
type Server struct {
	Node    *node.Node
	clients *clientServer
	// failed delivers the error after which the instance can't continue.
	failed chan error
	// ctx ends with stop.
	ctx    context.Context
	cancel context.CancelFunc
	// running counts the goroutine that reads certificates.
	running sync.WaitGroup
}

// ListenFor binds an address. An error names the flag.
func ListenFor(flag, address string) (net.Listener, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, node.ExplainListen(address, err))
	}
	return listener, nil
}

// Start starts a node and serves its clients on listener, which it
// owns from then on. ctx ends the attempts to join a cluster.
func Start(
	ctx context.Context, c InstanceConfig, listener net.Listener,
) (*Server, error) {
	registry := prometheus.NewRegistry()
	i := &Server{failed: make(chan error, 1)}
	i.ctx, i.cancel = context.WithCancel(context.Background())
	err := i.speakTLS(&c, registry)
	if err == nil {
		i.Node, err = node.StartContext(ctx, c.Node)
	}
	if err != nil {
		i.cancel()
		return nil, errors.Join(err, listener.Close())
	}
	registry.MustRegister(i.Node.Metrics(), i.Node.EtcdMetrics(), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if c.Process != nil {
		registry.MustRegister(c.Process)
	}
	if c.AuditDropped != nil {
		registry.MustRegister(c.AuditDropped)
	}
	i.clients, err = newClientServer(i.Node, &c, registry, listener, i.failed)
	if err != nil {
		i.cancel()
		ctx, cancel := context.WithTimeout(context.Background(), HandoverMax)
		defer cancel()
		return nil, errors.Join(err, i.Node.Stop(ctx))
	}
	return i, nil
}

// Wait returns the error after which the instance can't continue, or nil when ctx ends.
func (i *Server) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-i.failed:
		return err
	case err := <-i.Node.Failed():
		return err
	}
}

// WaitReady waits until the instance serves. At growing intervals it calls tell with
// the reason why it does not.
func (i *Server) WaitReady(ctx context.Context, tell func(waiting string)) error {
	const tellPauseMax = time.Minute
	tellPause := 2 * time.Second
	told, since := "", time.Now()
	ready := Readiness{Store: i.Node, NodeFailed: i.Node.Failed(), portFailed: i.failed}
	ready.waits = func(reason string) {
		if reason != told && time.Since(since) > tellPause {
			told, since = reason, time.Now()
			tellPause = min(2*tellPause, tellPauseMax)
			tell(told)
		}
	}
	err := ready.Await(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Cause(ctx)) {
		return i.causeUnlessReady(ctx)
	}
	return err
}

// causeUnlessReady returns why ctx has ended, or nil if the node has become ready since it
// was last asked. It may have served clients by now, so its log must say that it was ready.
func (i *Server) causeUnlessReady(ctx context.Context) error {
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), failedDrainMax)
	defer cancel()
	if status, err := i.Node.Status(last); err == nil && status.Ready {
		return nil
	}
	return context.Cause(ctx)
}

// StopAfter stops an instance that has ended with an error, or nil.
func (i *Server) StopAfter(ended error) error {
	if ended != nil {
		return i.Stop(failedDrainMax, HandoverMax)
	}
	return i.Stop(DrainMax, HandoverMax)
}

// Stop waits up to drain for open requests, then stops the node, which has up to
// handover to transfer its leaderships.
func (i *Server) Stop(drain, handover time.Duration) error {
	i.cancel()
	i.running.Wait()
	err := i.clients.stop(drain)
	ctx, cancel := context.WithTimeout(context.Background(), handover)
	defer cancel()
	return errors.Join(err, i.Node.Stop(ctx))
}
