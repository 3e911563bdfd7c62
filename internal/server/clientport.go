package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/api/dashboard"
	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/api/gateway"
	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/online"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/server/config"
)

// backend is the store behind the APIs: a node, or a fake in tests.
type backend interface {
	kv.Store
	kv.Maintainer
	kv.NodeAdmin
	kv.RecordStore
	localCalls
	ListVersions(ctx context.Context, req wire.ListVersions) (*wire.VersionPage, error)
}

// localCalls go to the node even while its cluster follows another one.
type localCalls interface {
	auth.Member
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
	// certificates is nil without TLS.
	certificates *certs.Source
	http         *http.Server
	last         lastRequests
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
	// endWait ends awaitReady.
	endWait context.CancelFunc
}

// readyWaitMax is how long clients of etcd's API wait for a starting node. Then they
// get an error that says what the node waits for.
const readyWaitMax = 30 * time.Second

// tenantWait is how long a tenant with a leader waits for the node's other shards.
const tenantWait = 2 * time.Second

// newClientServer serves clients of a backend on o.Listeners, which stop closes.
// It sends the first fatal error to failed, which needs room for it.
func newClientServer(
	behind backend, c *config.Resolved, o Options, registry *prometheus.Registry,
	failed chan<- error,
) (*clientServer, error) {
	logger, limits, timeout := c.Node.Logger, c.Node.Limits, c.Node.RequestTimeout
	mux, opened := newMux(o.Listeners.Clients, connsMax(&c.Node), logger), make(chan struct{})
	ledger := c.Auth.Ledger()
	c.GRPC.ConnContext = countConns(mux, ledger, connsMax(&c.Node))
	c.GRPC.DialHTTP, c.GRPC.Opened = mux.DialHTTP1, opened
	c.Auth.Timers, c.Auth.Temp, c.Auth.Registry = c.Node.Timers, snapshotDir(&c.Node), registry
	if dir := snapshotDir(&c.Node); dir != "" {
		c.Auth.RootReset = datadir.RootResetIn(dir)
	}
	users := auth.NewKeeper(behind, logger, c.Auth)
	guard := auth.NewGuard(behind, users).Front()
	primary, _ := behind.(etcdapi.Primary)
	api := etcdapi.New(etcdapi.Options{
		Store: guard, Maintainer: guard, Nodes: guard, RefreshMap: behind.RefreshMap,
		Users: users, Meter: c.Auth.Meter, Logger: logger, Registry: registry, Primary: primary,
		Limits: limits, RequestTimeout: timeout, ProgressInterval: c.ProgressInterval,
		PeersSpeakTLS: c.AdvertisesPeerTLS(), SnapshotDir: snapshotDir(&c.Node),
		Ledger:         ledger,
		StrictReconfig: c.StrictReconfig, Timers: c.Node.Timers, LearnersMax: c.LearnersMax,
	})
	promoter, _ := behind.(httpapi.Promoter)
	followers, _ := behind.(httpapi.Followers)
	own := httpapi.New(guard, httpapi.Options{
		Maintainer: guard, Nodes: guard, RefreshMap: behind.RefreshMap, Promoter: promoter,
		Users: users, Meter: c.Auth.Meter, Logger: logger, Registry: registry,
		RequestTimeout: timeout, Limits: limits, Profiles: o.Profiles, Samples: o.history,
		Backups: online.New(online.Config{
			Node: o.node, Store: guard, Users: users, Temp: c.Auth.Temp, Log: logger, Save: o.save,
		}, registry),
		Versions: behind, Followers: followers, Events: o.events, Compare: o.compare,
		Ledger: ledger,
	})
	s := &clientServer{
		mux: mux, acceptsGRPC: opened, api: api, grpc: api.NewServer(c.GRPC),
		http: httpapi.NewServer(own, logger), backend: behind, users: users,
	}
	s.http.ConnState = s.last.connState
	s.http.ConnContext = countHeaders(ledger, c.GRPC.ConnContext)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	var err error
	// The gateway itself uses the node only for health checks, which need no
	// authentication.
	s.gateway, err = gateway.New(gateway.Options{
		Server: s.grpc, Store: behind, Maintainer: behind, APIOrigins: c.Sites.APIOrigins,
		Limits: limits, RequestTimeout: timeout, Next: dashboard.New(own), Opened: s.acceptsGRPC,
		HasName: s.nameChecker(c), Origins: c.Sites.Origins,
		Registry: registry, ClaimConn: s.claimGatewayConn, NoServices: c.NoGateway, Ledger: ledger,
	})
	if err == nil {
		err = s.enableTLS(c, registry)
	}
	if err != nil {
		s.cancel()
		users.Close()
		return nil, err
	}
	s.last.next = gateway.OnlyHosts(c.Sites.Hosts, s.gateway)
	s.http.Handler = &s.last
	s.serve(failed)
	if len(o.Listeners.Metrics) > 0 {
		s.probes = s.newProbePort(&c.Node, o.Listeners.Metrics)
		s.serveProbes(failed)
	}
	return s, nil
}

func connsMax(c *node.Config) int { return portmux.ConnsMax(c.FilesMax, c.MemoryBytes) }

// snapshotDir returns where snapshots are written before they are sent. The data directory has
// room for them; a node in memory has none.
func snapshotDir(c *node.Config) string {
	if c.Durability == node.DurabilityMemory {
		return ""
	}
	return c.Dir
}

// connContext adds the address and the certificate of a connection to ctx.
func connContext(ctx context.Context, conn net.Conn) context.Context {
	return auth.WithAddress(certs.ConnContext(ctx, conn), conn.RemoteAddr().String())
}

// run runs one of the port's servers until stop is called.
func (s *clientServer) run(port string, failed chan<- error, serve func() error) {
	s.servers.Go(func() {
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
func (s *clientServer) serve(failed chan<- error) {
	const port = "client port"
	s.run(port, failed, s.mux.Serve)
	var waiting context.Context
	waiting, s.endWait = context.WithTimeout(s.ctx, readyWaitMax)
	s.servers.Go(func() {
		s.awaitReady(waiting)
		close(s.acceptsGRPC)
	})
	s.run(port, failed, func() error { return s.grpc.Serve(s.mux.HTTP2()) })
	s.run(port, failed, func() error { return s.http.Serve(s.mux.HTTP1()) })
}

// awaitReady returns when the backend is ready, or when ctx ends.
// Until then clients of etcd's API get no answer at all, as from etcd: they
// wait for a connection, but don't retry after an error. It also returns once a tenant has had a
// leader for tenantWait: its clients have leases to renew.
func (s *clientServer) awaitReady(ctx context.Context) {
	isLedTenant := func(st kv.ShardStatus) bool { return st.ID.IsTenant() && st.Leader != 0 }
	for unledAt := time.Now(); ctx.Err() == nil; {
		asked := time.Now()
		status, err := s.backend.Status(ctx)
		if err != nil || !slices.ContainsFunc(status.Shards, isLedTenant) {
			unledAt = asked
		}
		if err == nil && status.Ready || asked.Sub(unledAt) >= tenantWait {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollPause(asked)):
		}
	}
}

// open is called before the node says that it is ready. From then on it serves serializable reads,
// even if it loses its quorum at once. For that it has to know the users.
func (s *clientServer) open(ctx context.Context) {
	s.endWait()
	_, _, _ = s.users.State(ctx) // after a failure the keeper goes on polling
}

// stop accepts no more connections, and gives running requests some time to end. Then
// it closes all connections.
func (s *clientServer) stop(drain time.Duration) error {
	s.cancel()
	err := s.mux.EndListening()
	s.last.wait(s.grpc.DrainHTTP())
	err = errors.Join(err, s.mux.Close())
	ctx, cancel := context.WithTimeout(context.Background(), drain)
	defer cancel()
	var ended sync.WaitGroup
	ended.Go(func() { s.api.Stop(ctx, s.grpc) })
	ended.Go(func() {
		if s.http.Shutdown(ctx) != nil {
			// Streams that continue are disconnected.
			_ = s.http.Close()
		}
	})
	ended.Wait()
	if s.probes != nil {
		err = errors.Join(err, s.probes.close())
	}
	s.gateway.Close()
	s.servers.Wait()
	s.users.Close()
	return err
}
