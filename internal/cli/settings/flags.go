package settings

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/storage"
)

// DataDefault is the default directory for data. Each node has a directory in it.
const DataDefault = "miruvor-data"

// The range for the limit of a request's size.
const (
	requestBytesFloor = 1 << 10
	requestBytesCeil  = 4 << 20
	txnOpsCeil        = 100_000
)

// StartOptions are the settings of a node, as given.
type StartOptions struct {
	Name, data string
	Addresses  addresses
	Cluster    clusterOptions
	Service    serviceOptions
	etcd       etcdOptions
	compaction CompactionOptions
	Backup     backupOptions
	placement  placementOptions
	Log        LogOptions
	tls        tlsOptions
	SignIn     signInOptions
}

// clusterOptions describe a new cluster, or the one to join.
type clusterOptions struct {
	members  memberList
	join     []string
	state    *term.Choice
	token    string
	shards   int
	splitAt  KeyList
	replicas int
}

// serviceOptions say how data is stored and requests are answered.
type serviceOptions struct {
	durability, readMode *term.Choice
	engine               *term.Choice
	StopWait             time.Duration
	requestTimeout       time.Duration
	requestBytesMax      int
	txnOpsMax            int
	quotaBytes           int64
	cacheBytes           int64
	pprof                bool
}

// LogOptions set the level, format and destination of the log.
type LogOptions struct {
	level, Format *term.Choice
	// Least is the current level.
	Least slog.LevelVar
}

// AddStartFlags adds the settings of a node to cmd, in the help's order.
func AddStartFlags(cmd *cobra.Command) *StartOptions {
	o := &StartOptions{}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&o.Name, "name", node.DefaultName,
		"name of the node; must be unique in the cluster")
	term.AddPath(flags, &o.data, "data", "", "data directory, else "+DataDefault+"/NAME")
	flags.StringVar(&o.Addresses.client, "client", "127.0.0.1:2379",
		"host:port to listen on for clients, or several: a:2379,b:2379;\n"+
			":2379 is every interface")
	flags.StringVar(&o.Addresses.peer, "peer", "127.0.0.1:2380",
		"host:port to listen on for the other nodes")
	flags.StringVar(&o.Addresses.advertiseClient, "advertise-client", "",
		"host:port where clients reach the node, else --client")
	flags.StringVar(&o.Addresses.advertisePeer, "advertise-peer", "",
		"host:port where the other nodes reach it, else its address\nin --initial-cluster")
	flags.StringVar(&o.Addresses.metrics, "metrics", "",
		"host:port to listen on for metrics and health checks alone,\n"+
			"without TLS unless https:// is in front; or several")
	o.tls.addFlags(cmd)
	o.SignIn.addFlags(cmd)
	o.Cluster.addFlags(cmd)
	o.Service.addFlags(cmd)
	o.etcd.addFlags(cmd)
	o.compaction.AddFlags(cmd)
	o.Backup.addFlags(flags)
	o.placement.addFlags(cmd)
	o.Log.AddFlags(cmd, "info")
	return o
}

func (f *clusterOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(&f.members, "initial-cluster",
		"n1=host:port,n2=host:port: all nodes of a new cluster, with\n"+
			"their peer addresses, the same on each; else this one alone")
	flags.StringSliceVar(&f.join, "join", nil,
		"host:port,...: peer addresses of members of a running cluster,\n"+
			"which a node with a new data directory joins. With\n"+
			"--initial-cluster: if it is not named there, or if the\ncluster exists already")
	flags.Lookup("join").DefValue = "" // instead of []
	f.state = term.NewChoice("new", "existing")
	term.AddChoice(cmd, f.state, "initial-cluster-state", "",
		"existing: a node with a new data directory never founds a\n"+
			"cluster. Set it on all nodes once theirs runs")
	flags.StringVar(&f.token, "initial-cluster-token", "",
		"extra identifier; set it when several clusters use the same\nnode names")
	flags.IntVar(&f.shards, "initial-shards", 1,
		"number of shards of a new cluster; they split and merge later")
	flags.Var(&f.splitAt, "split-at",
		"a,b: first keys of the second shard, the third and so on,\n"+
			"percent-encoded; else all byte strings are split evenly")
	flags.IntVar(&f.replicas, "replicas", 3, "copies of each shard, each on another node")
}

func (s *serviceOptions) addFlags(cmd *cobra.Command) {
	s.durability = term.NewChoice("sync", "os", "memory")
	s.readMode = term.NewChoice("lease", "quorum")
	term.AddChoice(cmd, s.durability, "durability", "",
		"a write is answered once a majority has it: on disk, in\n"+
			"the operating system's cache, or in memory")
	term.AddChoice(cmd, s.readMode, "read-mode", "",
		"lease: reads trust that clocks run about equally fast, and\n"+
			"never stop. quorum: reads ask a majority; needed where a\n"+
			"hypervisor pauses machines")
	s.engine = &term.Choice{Words: storage.Names()}
	term.AddChoice(cmd, s.engine, "storage-engine", "",
		"what keeps the data. A directory stays with the engine that\n"+
			"it began with; memory needs --durability memory")
	flags := cmd.Flags()
	flags.DurationVar(&s.StopWait, "stop-wait", 0,
		"after SIGTERM, serve on for up to so long while other nodes\n"+
			"are down and a shard needs this one for its majority")
	flags.DurationVar(&s.requestTimeout, "request-timeout", 5*time.Second,
		"maximum time of a request; one that takes longer fails")
	term.AddSize(flags, &s.requestBytesMax, "max-request-bytes", kv.DefaultLimits.RequestBytesMax,
		"maximum size of the keys and values in a request, such\nas 2MiB")
	flags.IntVar(&s.txnOpsMax, "max-txn-ops", kv.DefaultLimits.OpsMax,
		"maximum number of operations in a transaction")
	term.AddSize(flags, &s.quotaBytes, "quota-backend-bytes", 0,
		"maximum size of the stored data, such as 8GiB; above it\n"+
			"writes are refused. 0: only the disk limits it")
	term.AddSize(flags, &s.cacheBytes, "cache-bytes", 0,
		"memory for blocks of the data files, such as 1GiB.\n"+
			"0: a tenth of the node's memory, at most 128MiB")
	flags.BoolVar(&s.pprof, "pprof", false, "serve profiles at /debug/pprof, to clients")
}

func (l *LogOptions) AddFlags(cmd *cobra.Command, level string) {
	l.level = term.NewChoice("debug", "info", "warn", "error")
	l.level.Value = level
	l.Format = term.NewChoice("text", "json")
	term.AddChoice(cmd, l.level, "log-level", "", "log this level and above, to standard error")
	term.AddChoice(cmd, l.Format, "log-format", "", "format of the log")
}

func (l *LogOptions) Chosen() slog.Level {
	levels := map[string]slog.Level{
		"debug": slog.LevelDebug, "info": slog.LevelInfo,
		"warn": slog.LevelWarn, "error": slog.LevelError,
	}
	return levels[l.level.Value]
}

// Config returns the configuration of an instance, or all errors.
func (o *StartOptions) Config() (server.InstanceConfig, error) {
	problems := append(o.Service.check(), o.etcd.check()...)
	secured, err := o.tls.forClients(o.Service.durability.Value)
	peers, err2 := o.tls.forPeers()
	users, err3 := o.SignIn.policy()
	for _, err := range [...]error{err, err2, err3} {
		if err != nil {
			problems = append(problems, err)
		}
	}
	entry := o.Cluster.entryOf(o.Name, o.dir())
	peerFromMembers := o.Addresses.advertisePeer == "" && o.Cluster.PeerOf(entry) != ""
	problems = append(problems, o.Addresses.complete(o.Cluster.PeerOf(entry),
		secured.Enabled(), peers.Enabled())...)
	auto, err := o.compaction.Auto()
	if err != nil {
		problems = append(problems, err)
	}
	backups, err := o.Backup.plan()
	if err != nil {
		problems = append(problems, err)
	}
	zone, err := o.placement.zone()
	if err := errors.Join(err, o.placement.check()); err != nil {
		problems = append(problems, err)
	}
	problems = append(problems, o.Cluster.checkJoin()...)
	c := server.InstanceConfig{
		Listen: o.Addresses.clients, Tls: secured, Peers: peers, Users: users,
		Pprof: o.Service.pprof, Grpc: o.etcd.options(), ProgressInterval: o.etcd.progressInterval,
		Node: node.Config{
			Name:            o.Name,
			Dir:             o.dir(),
			Listen:          o.Addresses.peer,
			AdvertisePeer:   o.Addresses.advertisePeer,
			AdvertiseClient: o.Addresses.advertiseClient,
			Cluster:         o.clusterOf(entry, peerFromMembers),
			Durability:      node.Durability(o.Service.durability.Value),
			ReadMode:        o.Service.mode(),
			Limits:          o.Service.limits(),
			RequestTimeout:  o.Service.requestTimeout,
			Upkeep: node.Upkeep{
				Engine: storage.Name(o.Service.engine.Value), Zone: zone,
				AutoCompaction: auto, QuotaBytes: o.Service.quotaBytes, Backups: backups,
				ReplaceAfter:   o.placement.replaceAfter,
				AutoSplitBytes: o.placement.splitAt(o.placement.autoSplitBytes),
				AutoSplitLoad:  o.placement.splitAt(o.placement.autoSplitLoad),
				SnapshotRate:   o.placement.snapshotRate, CacheBytes: o.Service.cacheBytes,
				AvoidLeading: o.placement.avoidLeading,
			},
			Version: server.Version(),
		},
	}
	if len(problems) == 0 {
		return c, c.Node.Validate()
	}
	return c, errors.Join(problems...)
}

// clusterOf returns the cluster of a node that --initial-cluster lists as entry, if at all.
func (o *StartOptions) clusterOf(entry string, peerFromMembers bool) node.Cluster {
	mayFound := o.Cluster.bootstrapOrJoin(entry, o.Addresses.advertisePeer)
	members, shards := o.Cluster.members, o.Cluster.shards
	if len(members) == 0 && o.Addresses.advertisePeer != "" {
		members = memberList{{Name: o.Name, Peer: o.Addresses.advertisePeer}}
	}
	if len(o.Cluster.splitAt) > 0 && shards == 1 {
		shards = len(o.Cluster.splitAt) + 1
	}
	return node.Cluster{
		Members: members, Shards: shards, SplitAt: o.Cluster.splitAt,
		Replicas: o.Cluster.replicas, Token: o.Cluster.token, Reachable: o.isReachable(),
		Join: o.Cluster.join, MayFound: mayFound, PeerFromMembers: peerFromMembers,
		MustExist: o.Cluster.state.Value == "existing",
	}
}

// dir returns the data directory.
func (o *StartOptions) dir() string { return cmp.Or(o.data, filepath.Join(DataDefault, o.Name)) }

// Zeros refuses zeros that the layers below would replace by the default. The settings
// must have been read without an error, since an invalid one is 0, too.
func (o *StartOptions) Zeros() error {
	var problems []error
	for name, zero := range map[string]bool{
		"initial-shards":  o.Cluster.shards == 0,
		"replicas":        o.Cluster.replicas == 0,
		"request-timeout": o.Service.requestTimeout == 0,
	} {
		if zero {
			problems = append(problems, fmt.Errorf("--%s is 0, it must be more", name))
		}
	}
	return errors.Join(problems...)
}

// checkJoin checks the addresses of --join.
func (f *clusterOptions) checkJoin() []error {
	var problems []error
	for i, address := range f.join {
		full, err := readAddress(address, notation.PeerPort, true)
		if err != nil {
			problems = append(problems, fmt.Errorf("--join is %q: %w", address, err))
		}
		f.join[i] = full
	}
	return problems
}

// bootstrapOrJoin decides for a node with both --initial-cluster and --join, so that
// all nodes of a cluster can have the same settings: a node in the list may bootstrap
// the cluster, any other one joins it. own is the node's peer address, which it does
// not ask.
func (f *clusterOptions) bootstrapOrJoin(name, own string) (mayFound bool) {
	if len(f.join) == 0 || len(f.members) == 0 {
		return false
	}
	if f.PeerOf(name) == "" {
		f.members = nil
		return false
	}
	f.join = slices.DeleteFunc(f.join, func(address string) bool { return address == own })
	return true
}

// entryOf returns the name by which --initial-cluster lists the node of a directory. That may
// be one from before it was renamed.
func (f *clusterOptions) entryOf(name, dir string) string {
	for _, entry := range append([]string{name}, datadir.FormerNames(dir)...) {
		if f.PeerOf(entry) != "" {
			return entry
		}
	}
	return name
}

// PeerOf returns a member's address, "" if the list does not have the member.
func (f *clusterOptions) PeerOf(name string) string {
	for _, member := range f.members {
		if member.Name == name {
			return member.Peer
		}
	}
	return ""
}

func (s *serviceOptions) check() []error {
	var problems []error
	within := func(flag string, value, least, most int) {
		if value < least || value > most {
			problems = append(problems,
				fmt.Errorf("--%s is %d, it must be from %d to %d", flag, value, least, most))
		}
	}
	within("max-request-bytes", s.requestBytesMax, requestBytesFloor, requestBytesCeil)
	within("max-txn-ops", s.txnOpsMax, 1, txnOpsCeil)
	return problems
}

func (s *serviceOptions) limits() kv.Limits {
	limits := kv.DefaultLimits
	limits.RequestBytesMax, limits.OpsMax = s.requestBytesMax, s.txnOpsMax
	return limits
}

func (s *serviceOptions) mode() replica.ReadMode {
	if s.readMode.Value == "quorum" {
		return replica.ReadQuorum
	}
	return replica.ReadLease
}

// isReachable reports whether nodes on other machines can connect to this one.
func (o *StartOptions) isReachable() bool {
	return !isLoopback(cmp.Or(o.Addresses.advertisePeer, o.Addresses.peer))
}
