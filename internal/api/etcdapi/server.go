package etcdapi

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// Options configure New. Store and Maintainer are required.
type Options struct {
	// Store and Maintainer must enforce the permissions in Users.
	Store      kv.Store
	Maintainer kv.Maintainer
	// Nodes changes membership, and must enforce permissions too. If nil, membership is fixed.
	Nodes kv.NodeAdmin
	// RefreshMap updates the node list in Store.Status. It may be nil if that is always
	// current.
	RefreshMap func(context.Context) error
	// Users has the users and roles. Without it there are none, and they can't be
	// changed.
	Users *auth.Keeper
	// Primary, unless nil, lets standbys follow the tenants. It needs Users.
	Primary Primary
	// Meter is that of Users. It may be nil.
	Meter *meter.Meter
	// Logger gets errors of the server. Nil discards them.
	Logger *slog.Logger
	// Registry gets the metrics; nil makes a new one.
	Registry *prometheus.Registry
	// Limits are checked before the store gets a request. They should be the store's.
	// Zero is kv.DefaultLimits.
	Limits kv.Limits
	// RequestTimeout bounds requests that the services make themselves; 0 is 5 s. The
	// store applies its own timeout to KV and Lease calls.
	RequestTimeout time.Duration
	// Timers are the node's; nil is the defaults. Streams that require a leader end after three
	// elections without one.
	Timers *timing.Timers
	// ProgressInterval is how often a watch without events gets a progress
	// notification, if it asked for them; 0 is etcd's 10 minutes.
	ProgressInterval time.Duration
	// PeersSpeakTLS makes MemberList report https peer URLs.
	PeersSpeakTLS bool
	// StrictReconfig is etcd's strict-reconfig-check: see requireSteadyQuorum.
	StrictReconfig bool
	// LearnersMax is etcd's max-learners, nil for no limit.
	LearnersMax *int
	// SnapshotDir is the directory for snapshots until they are sent. Empty is the
	// system's directory for temporary files.
	SnapshotDir string
	// Ledger is the node's; nil makes a new one.
	Ledger *admission.Ledger
}

const (
	requestTimeoutDefault   = 5 * time.Second
	progressIntervalDefault = 10 * time.Minute
)

// API serves etcd's gRPC services from one store.
type API struct {
	store            kv.Store
	maint            kv.Maintainer
	users            *auth.Keeper
	primary          Primary
	meter            *meter.Meter
	log              *slog.Logger
	limits           kv.Limits
	requestTimeout   time.Duration
	timers           *timing.Timers
	progressInterval time.Duration
	snapshotDir      string
	cluster          *clusterServer
	metrics          *metrics
	events           sharedEvents
	limiters         *limiters
	// draining is cancelled by Drain.
	draining context.Context
	drain    context.CancelFunc
}

// New makes the services.
func New(opts Options) *API {
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	opts.Limits = cmp.Or(opts.Limits, kv.DefaultLimits)
	opts.RequestTimeout = cmp.Or(opts.RequestTimeout, requestTimeoutDefault)
	if opts.Registry == nil {
		opts.Registry = prometheus.NewRegistry()
	}
	opts.ProgressInterval = cmp.Or(opts.ProgressInterval, progressIntervalDefault)
	a := &API{
		store: opts.Store, maint: opts.Maintainer, users: opts.Users, log: opts.Logger,
		limits: opts.Limits, meter: opts.Meter, primary: opts.Primary,
		requestTimeout: opts.RequestTimeout, timers: opts.Timers,
		progressInterval: max(opts.ProgressInterval, progressIntervalMin),
		snapshotDir:      opts.SnapshotDir,
		metrics:          newMetrics(opts.Registry),
	}
	a.draining, a.drain = context.WithCancel(context.Background())
	a.limiters = newLimiters(opts.Ledger, opts.RequestTimeout)
	a.cluster = &clusterServer{
		api: a, nodes: opts.Nodes, refreshMap: opts.RefreshMap, peersSpeakTLS: opts.PeersSpeakTLS,
		strict: opts.StrictReconfig, learnersMax: opts.LearnersMax,
	}
	if a.users != nil {
		opts.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "etcd_debugging_auth_revision", Help: "Revision of the users and roles.",
		}, func() float64 { return float64(a.users.KnownRevision()) }))
	}
	opts.Registry.MustRegister(admission.NewCollector("grpc", a.limiters.reads, a.limiters.writes))
	return a
}

// Register adds all services to a server.
func (a *API) Register(r grpc.ServiceRegistrar) {
	r.RegisterService(kvDescription(), &kvServer{api: a})
	pb.RegisterLeaseServer(r, &leaseServer{api: a})
	pb.RegisterWatchServer(r, &watchServer{api: a})
	pb.RegisterClusterServer(r, a.cluster)
	pb.RegisterMaintenanceServer(r, &maintenanceServer{api: a})
	if a.users != nil {
		pb.RegisterAuthServer(r, &authServer{api: a})
	} else {
		pb.RegisterAuthServer(r, pb.UnimplementedAuthServer{})
	}
	if a.primary != nil {
		r.RegisterService(a.standbyDescription(), a)
	}
	v3lockpb.RegisterLockServer(r, &lockServer{api: a})
	v3electionpb.RegisterElectionServer(r, &electionServer{api: a})
	healthpb.RegisterHealthServer(r, &healthServer{api: a})
}

// header returns the header of a response at a revision.
func (a *API) header(ctx context.Context, rev kv.Revision) *pb.ResponseHeader {
	s := a.standing(ctx)
	return &pb.ResponseHeader{
		ClusterId: uint64(s.Cluster), MemberId: uint64(s.Node),
		Revision: int64(rev), RaftTerm: s.Term,
	}
}

func (a *API) standing(ctx context.Context) kv.Standing {
	return auth.StandingIn(ctx, a.maint.Standing())
}
