// Package server assembles a running node with its listeners. The commands start, etcd and demo
// and package embed all use it.
//
//	client port ──> portmux ──┬─> grpcserver ──> etcdapi ──────────────┬─> auth ─> follow ─> node
//	                          └─> http.Server ──> gateway ──> httpapi ─┘
//	metrics port ──> /metrics and health checks of the gateway
//
// One goroutine calls Start, WaitReady, Wait and Stop, in this order. A failure is returned
// once, by the first of them that sees it.
//
// The package changes nothing process-wide, and does not import package process, which does.
package server

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/backup/online"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/eventlog"
	"github.com/miruvor/miruvor/internal/node/samples"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/server/nodelog"
	"github.com/miruvor/miruvor/internal/timeline"
)

// How long Stop waits for requests in flight. A server that has failed can answer only a few.
const (
	drainMax       = 5 * time.Second
	failedDrainMax = 500 * time.Millisecond
)

// Options are what a server gets from its process.
type Options struct {
	// Listeners belong to the server, also if Start fails.
	Listeners Listeners
	// Stderr is the log of the process, or nil. The server exports its metrics, and needs it for
	// the audit log "stderr".
	Stderr *nodelog.Log
	// Profiles serves /debug/pprof, unless it is nil.
	Profiles http.Handler
	// Prepare, unless nil, is called just before the node starts, and may change its settings.
	Prepare func(context.Context, *node.Config) error

	// These are set by Start, for the client port.
	history *samples.History
	events  *eventlog.Log
	node    online.Node
	compare httpapi.Comparer
	save    func(context.Context, kv.ShardID, etcdfile.Options) (string, error)
}

// Server is a running node with its ports for clients and metrics.
type Server struct {
	node    *node.Node
	clients *clientServer
	kept    *keptFiles
	// stopFollowing ends the tasks of package follow.
	stopFollowing func()
	// portFailed delivers the first fatal error of a port.
	portFailed chan error
	hasFailed  bool
	// stopTimes ends the recording of the times of revisions.
	stopTimes func()
	// cleanups release what the node and the ports use, after these have stopped.
	cleanups []func()
}

// Start starts a node and serves its clients. It returns while the cluster still forms. ctx ends
// the attempts to join a cluster, and has no effect later. c.Node.Logger must be set.
func Start(ctx context.Context, c *config.Resolved, o Options) (*Server, error) {
	s := &Server{portFailed: make(chan error, 1), stopFollowing: func() {}}
	if err := s.start(ctx, *c, o); err != nil {
		if s.stopFollowing(); s.node != nil {
			err = errors.Join(err, s.node.Stop(context.Background()))
		}
		o.Listeners.Close()
		s.cleanUp()
		return nil, err
	}
	return s, nil
}

func (s *Server) start(ctx context.Context, c config.Resolved, o Options) (err error) {
	registry := prometheus.NewRegistry()
	o.events = eventlog.New()
	registry.MustRegister(o.events.Metrics()...)
	c.Node.Logger = slog.New(o.events.Handler(c.Node.Logger.Handler()))
	if err := s.openAuditLog(&c, o.Stderr, registry); err != nil {
		return err
	}
	c.Node.Certificates = new(certs.Sources)
	if err := s.enablePeerTLS(&c, registry); err != nil {
		return err
	}
	c.Node.Version, c.Node.Listener = Version(), o.Listeners.Peer
	c.Node.Backups.Temp = snapshotDir(&c.Node)
	if err := continueRebuild(&c.Node); err != nil {
		return err
	}
	if o.Prepare != nil {
		if err := o.prepare(ctx, &c); err != nil {
			return err
		}
	}
	if s.node, err = node.StartContext(ctx, c.Node); err != nil {
		return err
	}
	s.node.KeepEvents(o.events)
	if err := s.startMeter(ctx, &c, registry); err != nil {
		return err
	}
	registry.MustRegister(s.node.Metrics(), s.node.EtcdMetrics(), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(fileMetrics(c.Node.FilesMax)...)
	if o.Stderr != nil {
		registry.MustRegister(o.Stderr)
	}
	c.Auth.Sharer = s.node
	registry.MustRegister(s.node.Ledger())
	o.history, o.node, o.compare = s.startSampling(c.Auth.Meter), s.node, s.node.Compare
	s.kept, o.save = newKeptFiles(snapshotDir(&c.Node), c.Node.Name), s.saveReplaced
	s.clients, err = newClientServer(s.startFollowing(&c, registry), &c, o, registry, s.portFailed)
	if err == nil {
		s.node.OnStatus(s.clients.users.CompleteStatus)
		stopDefault := timeline.Record(s.node, s.node.LastAssigned, c.Node.Logger)
		stopTenants := timeline.RecordTenants(s.node, c.Node.Logger)
		s.stopTimes = func() { stopDefault(); stopTenants() }
	}
	return err
}

// Status returns the status of the node. Any goroutine may call it.
func (s *Server) Status(ctx context.Context) (kv.Status, error) { return s.node.Status(ctx) }

// WaitReady returns nil once the server serves, else its failure or the cause of ctx's end. At
// growing intervals it calls progress with what the node waits for.
func (s *Server) WaitReady(ctx context.Context, progress func(waiting string)) error {
	interval, last, lastAt := 2*time.Second, "", time.Now()
	for ctx.Err() == nil {
		asked := time.Now()
		switch status, err := s.node.Status(ctx); {
		case ctx.Err() != nil:
		case err != nil:
			s.hasFailed = true
			return err
		case status.Ready:
			s.clients.open(ctx)
			return nil
		case status.Waiting != last && time.Since(lastAt) > interval:
			interval, last, lastAt = min(2*interval, time.Minute), status.Waiting, time.Now()
			progress(last)
		}
		if err := s.pause(ctx, pollPause(asked)); err != nil {
			return err
		}
	}
	// The node may have served clients since the last poll. Then it must count as ready.
	once, cancel := context.WithTimeout(context.Background(), failedDrainMax)
	defer cancel()
	if status, err := s.node.Status(once); err == nil && status.Ready {
		return nil
	}
	return context.Cause(ctx)
}

// pollPause returns the pause after a call of Status that began at asked. It grows with the call's
// latency: with thousands of shards, polling would keep the node busy.
func pollPause(asked time.Time) time.Duration {
	return min(10*time.Millisecond+20*time.Since(asked), time.Second)
}

// Wait returns the error after which the server can't continue, or nil when ctx ends.
func (s *Server) Wait(ctx context.Context) (err error) {
	select {
	case <-ctx.Done():
		return nil
	case err = <-s.portFailed:
	case err = <-s.node.Failed():
	}
	s.hasFailed = true
	return err
}

func (s *Server) pause(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return s.Wait(ctx)
}

// WaitSafeToStop waits up to limit while a shard needs this node for its quorum, and calls
// progress with each new reason. It returns an error only if the server fails meanwhile.
func (s *Server) WaitSafeToStop(limit time.Duration, progress func(waiting string)) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for last := ""; ctx.Err() == nil; {
		reason := s.node.AskToStop(ctx)
		if reason == nil {
			break
		}
		if reason.Error() != last && ctx.Err() == nil {
			last = reason.Error()
			progress("other nodes before it stops: " + last)
		}
		if err := s.pause(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// Stop drains the requests in flight, and stops the node. That transfers its leaderships first,
// unless handover has ended.
func (s *Server) Stop(handover context.Context) error {
	defer s.cleanUp()
	drain := drainMax
	if s.hasFailed {
		drain = failedDrainMax
	}
	err := s.clients.stop(drain)
	s.stopTimes()
	s.stopFollowing()
	return errors.Join(err, s.node.Stop(handover))
}

func (s *Server) cleanUp() {
	for _, f := range s.cleanups {
		f()
	}
}
