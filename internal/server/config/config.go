// Package config has the settings of a server: their defaults, their bounds, and what follows
// from them.
//
//	flags, variables, YAML ──┐
//	etcd's flags ────────────┼──> Config ──Resolve──> Resolved ──> server.Start
//	demo, embed ─────────────┘
//
// The package reads certificates and keys, but writes nothing. Errors name settings by their
// flags. docs/reference/configure.md describes each of them.
package config

import (
	"math"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/tracing"
)

// DataRoot is the parent of the default data directories.
const DataRoot = "miruvor-data"

// Config has the settings of a server as users give them. Start from Default: the zero value
// is not valid.
type Config struct {
	// StrictReconfig is etcd's strict-reconfig-check.
	StrictReconfig bool
	// LearnersMax is etcd's max-learners, nil for no limit.
	LearnersMax *int
	// ReusePort is etcd's socket-reuse-port, NoGateway the opposite of enable-grpc-gateway.
	ReusePort, NoGateway bool
	// DialFromPeer is etcd's feature gate SetMemberLocalAddr.
	DialFromPeer bool
	// CompareAtStart is its gate InitialCorruptCheck.
	CompareAtStart bool
	// AsEtcd is true for settings from etcd's flags. What etcd starts with then gets a warning
	// instead of an error.
	AsEtcd bool

	// ReadOnly is set for a restore that is only to be read. Its directory sets it from then on.
	ReadOnly bool

	Name string
	// Unnamed is true if the user has not chosen Name.
	Unnamed bool
	// Dir is the data directory; "" is DataRoot/Name.
	Dir string

	// Client, Peer and Metrics are addresses to listen on. Client and Metrics are comma-separated
	// lists. Advertised addresses that are empty follow from these.
	Client, Peer, Metrics          string
	AdvertiseClient, AdvertisePeer string

	Sites Sites

	// TLS.
	ClientCerts, PeerCerts certs.Files
	ClientCertRequired     bool
	AutoTLS                bool
	TLSMinVersion          string // 1.2 or 1.3
	TLSMaxVersion          string
	ClientCRL, PeerCRL     string
	ClientAllowedNames     string
	CipherSuites           string
	PeerAllowedNames       string
	AllowPlaintext         bool
	EtcdTLS                EtcdTLS

	// Authentication.
	TokenTTL                    time.Duration
	JWTPrivateKey, JWTPublicKey string
	JWTAlgorithm                string
	ClientCertSignIn            bool
	BcryptCost                  int
	PrefixTenants               bool
	AuditLog                    string // a path, "stderr", or "" for none
	AuditCalls                  string // all or changes

	// The cluster to found or to join: see node.Cluster.
	// With AsEtcd, MemberURLs replaces InitialCluster: name=URL,name=URL. Discovers means that a
	// first start gets it from package discovery.
	MemberURLs          string
	Discovers           bool
	InitialCluster      []node.Member
	InitialClusterState string // new or existing
	FoundUntil          string // a date after which the state is existing, or empty
	InitialClusterToken string
	Join                []string
	InitialShards       int
	SplitAt             [][]byte
	Replicas            int
	ReplicateEverywhere bool

	// The cluster to follow.
	Follow         []string
	FollowUser     string // name:password
	FollowUserFile string // has the same
	FollowCerts    certs.Files

	// Storage.
	Durability              string // sync, os or memory
	StorageEngine           string
	QuotaBytes, CacheBytes  int64
	CompactionMode          string // periodic or revision
	CompactionRetention     string
	BackupTo                string
	BackupEvery, BackupKeep time.Duration
	BackupHistory           bool
	BackupEncryptTo         []string

	// Timers has the election timeout and the heartbeat interval.
	Timers timing.Settings

	// Requests.
	ReadMode                   string // quorum or lease
	RequestTimeout             time.Duration
	RequestBytesMax, TxnOpsMax int
	StopWait                   time.Duration
	Pprof                      bool

	// Slow requests and traces.
	SlowRequest, SlowResponse time.Duration
	Tracing                   tracing.Config

	// etcd's API. A KeepaliveInterval or KeepaliveTimeout of 0 means never.
	WatchProgressInterval               time.Duration
	StreamsMax                          uint32
	KeepaliveMinTime                    time.Duration
	KeepaliveInterval, KeepaliveTimeout time.Duration

	// Placement.
	ReplaceLostAfter              time.Duration
	Labels                        []string
	AvoidLeading                  bool
	AutoSplit                     bool
	AutoSplitBytes, AutoSplitLoad int64
	SnapshotRate                  int64
	CompareInterval               time.Duration
}

// EtcdTLS is etcdflags.TLS. Programs that embed a server don't link that package.
type EtcdTLS struct {
	PeerAuto, PeerCertRequired, PeerAnyHost bool
	SelfSignedYears                         uint64
}

// Sites has etcd's --cors and --host-whitelist, and --cors-origins.
type Sites struct{ Origins, Hosts, APIOrigins []string }

// Default returns the settings of a single node on loopback. Those of etcd's API are etcd's.
func Default() Config {
	return Config{
		Name:                  node.DefaultName,
		Client:                "127.0.0.1:2379",
		Peer:                  "127.0.0.1:2380",
		TLSMinVersion:         "1.2",
		TLSMaxVersion:         "1.3",
		TokenTTL:              24 * time.Hour,
		ClientCertSignIn:      true,
		BcryptCost:            10,
		AuditCalls:            "all",
		InitialClusterState:   "new",
		InitialShards:         1,
		Replicas:              3,
		Durability:            string(node.DurabilitySync),
		CompactionMode:        "periodic",
		CompactionRetention:   "0",
		BackupEvery:           time.Hour,
		BackupKeep:            7 * 24 * time.Hour,
		SlowRequest:           slowRequestDefault,
		Tracing:               tracing.Config{Address: "localhost:4317", ServiceName: "miruvor"},
		ReadMode:              "quorum",
		RequestTimeout:        timing.RequestTimeoutDefault,
		RequestBytesMax:       kv.DefaultLimits.RequestBytesMax,
		TxnOpsMax:             kv.DefaultLimits.OpsMax,
		WatchProgressInterval: 10 * time.Minute,
		StreamsMax:            math.MaxUint32,
		KeepaliveMinTime:      5 * time.Second,
		KeepaliveInterval:     2 * time.Hour,
		KeepaliveTimeout:      20 * time.Second,
		ReplaceLostAfter:      30 * time.Minute,
		AutoSplit:             true,
		AutoSplitBytes:        8 << 30,
		AutoSplitLoad:         placement.BySaturation,
		SnapshotRate:          32 << 20, // 8 GiB take less than five minutes
		Timers: timing.Settings{
			Election: timing.ElectionDefault, Heartbeat: timing.HeartbeatDefault,
		},
	}
}

// Validate returns all errors in c, joined.
func (c Config) Validate() error {
	_, err := c.Resolve()
	return err
}
