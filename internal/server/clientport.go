package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/api/dashboard"
	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/api/gateway"
	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/node"
)

// backend is the store behind the APIs: a node, or a store in another process.
type backend interface {
	kv.Store
	kv.Maintainer
	kv.NodeAdmin
	kv.RecordStore
	// RefreshMap makes Status list the nodes that the cluster has by now.
	RefreshMap(ctx context.Context) error
}

// clientServer serves clients on one port: etcd's API over gRPC and as JSON, and
// Miruvor's own over HTTP.
type clientServer struct {
	mux     *portmux.Mux
	api     *etcdapi.API
	grpc    *grpcserver.Server
	gateway *gateway.Gateway
	http    *http.Server
	last    lastRequests
	// probes is the port of --metrics, nil if there is none.
	probes  *probePort
	servers sync.WaitGroup
	backend backend
	users   *auth.Keeper
	// ctx ends when stop is called.
	ctx    context.Context
	cancel context.CancelFunc
	// acceptsGRPC is closed once clients of etcd's API are served.
	acceptsGRPC chan struct{}
}

// readyWaitMax is how long clients of etcd's API wait for a starting node. Then they
// get an error that says what the node waits for.
const readyWaitMax = 30 * time.Second

// newClientServer serves clients of a backend on listener, which it owns from then on.
// It sends the first fatal error to failed, which needs room for it.
func newClientServer(
	behind backend, c *InstanceConfig, registry *prometheus.Registry,
	listener net.Listener, failed chan<- error,
) (*clientServer, error) {
	logger, limits, timeout := c.Node.Logger, c.Node.Limits, c.Node.RequestTimeout
	c.Grpc.ConnContext = connContext
	users := auth.NewKeeper(behind, logger, c.Users)
	guard := auth.NewGuard(behind, users).Front()
	api := etcdapi.New(etcdapi.Options{
		Store: guard, Maintainer: guard, Nodes: guard, RefreshMap: behind.RefreshMap,
		Users: users, Logger: logger, Registry: registry,
		Limits: limits, RequestTimeout: timeout, ProgressInterval: c.ProgressInterval,
		PeersSpeakTLS: c.Peers.Enabled(), SnapshotDir: snapshotDir(&c.Node),
		LongRangeBytes: node.LongRangeBytes(c.Node.MemoryBytes),
	})
	own := httpapi.New(guard, httpapi.Options{
		Maintainer: guard, Nodes: guard, RefreshMap: behind.RefreshMap,
		Users: users, Logger: logger, Registry: registry,
		RequestTimeout: timeout, Limits: limits, Pprof: c.Pprof,
	})
	d := &clientServer{
		mux: portmux.New(listener, portmux.ConnsMax(c.Node.FilesMax)),
		api: api, grpc: api.NewServer(c.Grpc),
		http: httpapi.NewServer(own, logger), backend: behind, users: users,
		acceptsGRPC: make(chan struct{}),
	}
	for _, further := range c.Further {
		d.mux.Add(further)
	}
	d.mux.OnAcceptError = warnOfAccept(logger)
	d.http.ConnState = d.last.connState
	d.http.ConnContext = connContext
	d.ctx, d.cancel = context.WithCancel(context.Background())
	if err := d.speakTLS(c, registry); err != nil {
		users.Close()
		d.cancel()
		return nil, errors.Join(err, listener.Close())
	}
	var err error
	// The gateway itself uses the node only for health checks, which need no
	// authentication.
	d.gateway, err = gateway.New(gateway.Options{
		Server: d.grpc, Store: behind, Maintainer: behind,
		Limits: limits, RequestTimeout: timeout, Next: dashboard.New(own), Opened: d.acceptsGRPC,
		Hostnames: c.hostnames(),
	})
	if err != nil {
		d.cancel()
		users.Close()
		return nil, errors.Join(err, listener.Close())
	}
	d.last.next = d.gateway
	d.http.Handler = &d.last
	d.serve(failed)
	if len(c.Metrics) > 0 {
		d.probes = d.newProbePort(c)
		d.run("metrics port", failed, d.probes.mux.Serve)
		d.run("metrics port", failed, d.probes.serve)
	}
	return d, nil
}

// connContext adds the address and the certificate of a connection to ctx.
func connContext(ctx context.Context, conn net.Conn) context.Context {
	return auth.WithAddress(certs.ConnContext(ctx, conn), conn.RemoteAddr().String())
}

// warnOfAccept returns a function that logs temporary errors of Accept.
func warnOfAccept(logger *slog.Logger) func(error) {
	return func(err error) {
		logger.Warn("a client's connection was not accepted; the node goes on accepting others",
			"err", err)
	}
}

// run runs one of the port's servers until stop is called.
func (d *clientServer) run(port string, failed chan<- error, serve func() error) {
	d.servers.Go(func() {
		err := serve()
		if err == nil || errors.Is(err, net.ErrClosed) || errors.Is(err, http.ErrServerClosed) {
			return
		}
		select {
		case failed <- fmt.Errorf("%s: %w", port, err):
		default:
		}
	})
}

// serve starts the servers of the port.
func (d *clientServer) serve(failed chan<- error) {
	const port = "client port"
	d.run(port, failed, d.mux.Serve)
	d.run(port, failed, func() error {
		d.awaitReady()
		close(d.acceptsGRPC)
		return d.grpc.Serve(d.mux.HTTP2())
	})
	d.run(port, failed, func() error { return d.http.Serve(d.mux.HTTP1()) })
}

// awaitReady returns when the backend is ready, after readyWaitMax, or when stop is
// called. Until then clients of etcd's API get no answer at all, as from etcd: they
// wait for a connection, but don't retry after an error.
func (d *clientServer) awaitReady() {
	ctx, cancel := context.WithTimeout(d.ctx, readyWaitMax)
	defer cancel()
	// After a timeout the calls of clients tell what is wrong.
	_ = Readiness{Store: d.backend, patient: true}.Await(ctx)
}

// stop accepts no more connections, and gives running requests some time to end. Then
// it closes all connections.
func (d *clientServer) stop(drain time.Duration) error {
	d.cancel()
	err := d.mux.EndListening()
	d.last.wait()
	err = errors.Join(err, d.mux.Close())
	ctx, cancel := context.WithTimeout(context.Background(), drain)
	defer cancel()
	var ended sync.WaitGroup
	ended.Go(func() { d.api.Stop(ctx, d.grpc) })
	ended.Go(func() {
		if d.http.Shutdown(ctx) != nil {
			// Streams that continue are disconnected.
			_ = d.http.Close()
		}
	})
	ended.Wait()
	if d.probes != nil {
		err = errors.Join(err, d.probes.close())
	}
	err = errors.Join(err, d.gateway.Close())
	d.servers.Wait()
	d.users.Close()
	return err
}
