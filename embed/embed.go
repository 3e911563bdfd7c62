// Package embed runs a Miruvor server inside a Go program. Clients connect to it as to any other:
// with etcd's clientv3, or over HTTP. Package embedtest starts servers for tests.
//
// A server is a guest in its process:
//
//  1. It leaves process-wide state alone: the garbage collector, GOMAXPROCS, signals, the umask,
//     flags, and the default loggers and metrics registry.
//  2. It never exits the process. After an I/O failure it stops, and reports that by [Server.Err].
//  3. [Server.Close] and a failed [Start] leave no goroutine and no file descriptor. The exception
//     is a disk that hangs, or that fails while the storage engine updates its manifest or syncs
//     its directory. The engine then stays blocked, and keeps the directory until the process ends.
//
// Any number of servers can run in one process.
package embed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/config"
)

// ErrClosed is what [Server.Ready] returns after [Server.Close].
var ErrClosed = errors.New("miruvor: the server is closed")

var errStartAgain = errors.New("the next start sets this data aside, and gets that of the majority")

// Server is a running server. Its methods are safe for concurrent use.
type Server struct {
	endpoint string
	stop     context.CancelCauseFunc
	ready    chan struct{}
	failed   chan error
	// waiting is what the server last waited for before it was ready.
	waiting atomic.Pointer[string]
	// stopped is closed after err is set.
	stopped chan struct{}
	err     error
}

// Start starts a server, and returns without waiting for the other founders of its cluster: see
// [Server.Ready]. With Config.Join, it waits until a member admits the node or ctx ends. ctx has no
// effect on a server that has started. The caller must close the server.
func Start(ctx context.Context, c Config) (*Server, error) {
	resolved, listeners, err := c.open()
	if err != nil {
		listeners.Close()
		return nil, fmt.Errorf("miruvor: %w", configError{err})
	}
	return start(ctx, resolved, listeners)
}

func start(ctx context.Context, c *config.Resolved, listeners server.Listeners) (*Server, error) {
	inner, err := server.Start(ctx, c, server.Options{Listeners: listeners})
	if err != nil {
		return nil, fmt.Errorf("miruvor: %w", err)
	}
	if c.Node.Dir != "" {
		if err := recordPeerPort(c.Node.Dir, listeners.Peer); err != nil {
			// The node also starts on a full disk, and one new port alone does no harm.
			c.Node.Logger.Warn("the next start will take another peer port", "error", err)
		}
	}
	running, stop := context.WithCancelCause(context.Background())
	s := &Server{
		endpoint: c.ClientURL(), stop: stop,
		ready: make(chan struct{}), failed: make(chan error, 1), stopped: make(chan struct{}),
	}
	go s.run(running, inner, c)
	return s, nil
}

// run stops the server when it fails or ctx ends.
func (s *Server) run(ctx context.Context, inner *server.Server, c *config.Resolved) {
	err := inner.WaitReady(ctx, func(reason string) {
		s.waiting.Store(&reason)
		c.Node.Logger.Info("waiting", "detail", reason)
	})
	if err == nil {
		close(s.ready)
		err = inner.Wait(ctx)
	}
	if errors.Is(err, ErrClosed) {
		err = nil
	}
	peers := inner.OutvotedBy(ctx)
	if err = errors.Join(err, inner.Stop(context.Background())); peers != nil {
		err = errors.Join(err, cmp.Or(server.PrepareRebuild(&c.Node, peers), errStartAgain))
	}
	if err != nil {
		s.err = fmt.Errorf("miruvor: %w", err)
	}
	close(s.stopped)
	if s.err != nil {
		s.failed <- s.err
	}
	close(s.failed)
}

// Ready waits until the server has begun to serve reads and writes, which takes a quorum of its
// cluster. It wraps ctx's error if that ends first. Once the server has stopped, it returns the
// failure or [ErrClosed].
func (s *Server) Ready(ctx context.Context) error {
	select {
	case <-s.ready:
	case <-s.stopped:
	case <-ctx.Done():
		if reason := s.waiting.Load(); reason != nil {
			return fmt.Errorf("miruvor: %w: %s", ctx.Err(), *reason)
		}
		return ctx.Err()
	}
	select {
	case <-s.stopped:
		return cmp.Or(s.err, ErrClosed)
	default:
		return nil
	}
}

// Err returns a channel that is closed when the server has stopped. If it has failed, for example
// on an I/O error or because it was removed from its cluster, the channel first delivers the cause.
func (s *Server) Err() <-chan error { return s.failed }

// Endpoints returns the URLs at which clients reach this server, such as http://127.0.0.1:41873.
func (s *Server) Endpoints() []string { return []string{s.endpoint} }

// Close stops the server: it gives requests in flight up to five seconds, transfers the
// leaderships to other nodes, and releases the ports and the directory. It returns the server's
// failure, if any. Later calls return the same.
func (s *Server) Close() error {
	s.stop(ErrClosed)
	<-s.stopped
	return s.err
}
