package settings

import (
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/storage"
)

// Node has the settings of a node. Parsing the flags and Load fill in Config and Log.
type Node struct {
	*Settings
	Config config.Config
	Log    Log
}

// AddNode adds the flags of a node to cmd, in the order of the help.
func AddNode(cmd *cobra.Command) *Node {
	n := &Node{Config: config.Default()}
	cmd.Flags().SortFlags = false
	f := flags{cmd, &n.Config}
	f.addresses()
	f.tls()
	f.auth()
	f.cluster()
	f.follow()
	f.service()
	f.meter()
	f.etcd()
	AddCompaction(cmd, &n.Config)
	f.backups()
	f.placement()
	n.Log.AddFlags(cmd, "info")
	cmd.Flags().String("config", "", "YAML file of settings")
	n.Settings = newSettings(cmd.Flags(), "config")
	return n
}

// flags binds flags to the fields of a Config. The value of a field is the flag's default.
type flags struct {
	cmd *cobra.Command
	c   *config.Config
}

func (f flags) add(field any, name, usage string) {
	switch set := f.cmd.Flags(); p := field.(type) {
	case *string:
		set.StringVar(p, name, *p, usage)
	case *bool:
		set.BoolVar(p, name, *p, usage)
	case *int:
		set.IntVar(p, name, *p, usage)
	case *int64:
		set.Int64Var(p, name, *p, usage)
	case *uint32:
		set.Uint32Var(p, name, *p, usage)
	case *time.Duration:
		set.DurationVar(p, name, *p, usage)
	case *[]string:
		set.StringSliceVar(p, name, nil, usage)
		set.Lookup(name).DefValue = "" // instead of []
	default:
		set.Var(p.(pflag.Value), name, usage)
	}
}

func (f flags) path(field *string, name, usage string) {
	term.AddPath(f.cmd.Flags(), field, name, *field, usage)
}

func (f flags) size(field *int64, name, usage string) {
	term.AddSize(f.cmd.Flags(), field, name, *field, usage)
}

// choice adds a flag for one of words, which are separated by |.
func (f flags) choice(field *string, name, words, usage string) {
	term.ChoiceVar(f.cmd, field, strings.Split(words, "|"), name, "", usage)
}

func (f flags) addresses() {
	f.add(&f.c.Name, "name", "name of the node; must be unique in the cluster")
	f.path(&f.c.Dir, "data", "data directory, else "+config.DataRoot+"/NAME")
	f.add(&f.c.Client, "client",
		"host:port to listen on for clients, or several: a:2379,b:2379;\n:2379 is every interface")
	f.add(&f.c.Peer, "peer", "host:port to listen on for the other nodes")
	f.add(&f.c.AdvertiseClient, "advertise-client",
		"host:port where clients reach the node, else --client")
	f.add(&f.c.AdvertisePeer, "advertise-peer",
		"host:port where the other nodes reach it, else its address\nin --initial-cluster")
	f.add(&f.c.Metrics, "metrics", "host:port, or several, for metrics and health checks only;\n"+
		"without TLS unless it begins with https://")
	f.add(&f.c.Sites.APIOrigins, "cors-origins",
		"sites whose pages may call the node from a browser, such as\n"+
			"https://app.example.com; their names may also open the\ndashboard")
}

func (f flags) tls() {
	f.path(&f.c.ClientCerts.Cert, "cert-file",
		"PEM certificate of the client port; enables TLS. Files are\nreloaded when they change")
	f.path(&f.c.ClientCerts.Key, "key-file", "private key of --cert-file")
	f.path(&f.c.ClientCerts.Authority, "client-ca-file", "CAs that sign client certificates")
	f.add(&f.c.ClientCertRequired, "client-cert-required",
		"refuse clients without a certificate of --client-ca-file")
	f.add(&f.c.ClientAllowedNames, "client-allowed-names",
		"a,b: accept only clients whose certificate has one of these\nnames")
	f.path(&f.c.ClientCRL, "client-crl-file", "list of revoked client certificates")
	f.add(&f.c.AutoTLS, "auto-tls",
		"for trials: use TLS with a self-signed certificate, kept\nin the data directory")
	f.choice(&f.c.TLSMinVersion, "tls-min-version", "1.2|1.3", "minimum TLS version of clients")
	f.choice(&f.c.TLSMaxVersion, "tls-max-version", "1.2|1.3", "maximum TLS version of clients")
	f.add(&f.c.CipherSuites, "cipher-suites",
		"cipher suites for TLS 1.2, by their names in Go and etcd;\nelse all that are secure")
	f.path(&f.c.PeerCerts.Authority, "peer-ca-file",
		"CAs that sign the certificates of nodes; enables mutual TLS\nbetween nodes")
	f.path(&f.c.PeerCerts.Cert, "peer-cert-file",
		"certificate for the other nodes, else --cert-file")
	f.path(&f.c.PeerCerts.Key, "peer-key-file", "private key of --peer-cert-file")
	f.path(&f.c.PeerCerts.DialCert, "peer-client-cert-file",
		"certificate for dialing other nodes, else --peer-cert-file")
	f.path(&f.c.PeerCerts.DialKey, "peer-client-key-file", "private key of --peer-client-cert-file")
	f.path(&f.c.PeerCRL, "peer-crl-file", "list of revoked node certificates")
	f.add(&f.c.PeerAllowedNames, "peer-allowed-names",
		"n1,n2: accept only nodes whose certificate has one of these\n"+
			"names; else all of --peer-ca-file")
	f.add(&f.c.AllowPlaintext, "allow-plaintext",
		"also accept connections without TLS, while a cluster is\nswitched to it")
}

func (f flags) auth() {
	f.add(&f.c.TokenTTL, "token-ttl", "lifetime of an authentication token")
	f.path(&f.c.JWTPrivateKey, "jwt-private-key",
		"issue JSON Web Tokens, as etcd can, signed with this PEM\nfile; else Miruvor's own tokens")
	f.path(&f.c.JWTPublicKey, "jwt-public-key",
		"PEM file to verify them with. It is enough if others sign\nthe tokens")
	f.add(&f.c.JWTAlgorithm, "jwt-algorithm",
		"signing algorithm, such as RS256, else chosen by the key.\n"+
			"For HS256 the private key is any secret")
	f.add(&f.c.ClientCertSignIn, "client-cert-sign-in",
		"authenticate a client as the user in its certificate's\ncommon name")
	f.add(&f.c.BcryptCost, "bcrypt-cost", "cost of new password hashes; one more doubles the time")
	f.add(&f.c.PrefixTenants, "prefix-tenants", "make a tenant of each user's only prefix")
	f.path(&f.c.AuditLog, "audit-log",
		"file that gets a line for each call: who, what, and the\nresult; stderr is the log")
	f.choice(&f.c.AuditCalls, "audit-calls", "all|changes",
		"changes: log reads only if they are refused")
}

func (f flags) cluster() {
	f.add((*memberList)(&f.c.InitialCluster), "initial-cluster",
		"n1=host:port,n2=host:port: all nodes of a new cluster, with\n"+
			"their peer addresses, the same on each; else this one alone")
	f.add(&f.c.Join, "join", "host:port,...: peer addresses of members of a running cluster,\n"+
		"which a node with a new data directory joins. With\n"+
		"--initial-cluster: if it is not named there, or if the\ncluster exists already")
	f.choice(&f.c.InitialClusterState, "initial-cluster-state", "new|existing",
		"existing: a node with a new data directory never founds a\n"+
			"cluster. Set it on all nodes once theirs runs")
	f.add(&f.c.FoundUntil, "found-until",
		"2026-05-17: the last day on which to found a cluster; then\n"+
			"the state is existing, without a change of the settings")
	f.add(&f.c.InitialClusterToken, "initial-cluster-token",
		"extra identifier; set it when several clusters use the same\nnode names")
	f.add(&f.c.InitialShards, "initial-shards",
		"number of shards of a new cluster; they split and merge later")
	f.add((*KeyList)(&f.c.SplitAt), "split-at",
		"a,b: first keys of the second shard, the third and so on,\n"+
			"percent-encoded; else all byte strings are split evenly")
	f.add(&f.c.Replicas, "replicas", "replicas of each shard, on different nodes")
}

func (f flags) follow() {
	f.add(&f.c.Follow, "follow", "client URLs of an etcd or a Miruvor. A new cluster copies it,\n"+
		"stays current and passes writes to it, until miruvor promote")
	f.path(&f.c.FollowUserFile, "follow-user-file",
		"has name:password of a user there with the role root")
	f.add(&f.c.FollowUser, "follow-user", "that name:password itself, for a variable")
	f.path(&f.c.FollowCerts.Authority, "follow-cacert", "CAs that sign the source's certificates")
	f.path(&f.c.FollowCerts.Cert, "follow-cert", "client certificate for the source")
	f.path(&f.c.FollowCerts.Key, "follow-key", "private key of --follow-cert")
}

func (f flags) service() {
	f.choice(&f.c.Durability, "durability", "sync|os|memory",
		"a write is acknowledged once a quorum has it: on disk, in\nthe page cache, or in memory")
	f.choice(&f.c.ReadMode, "read-mode", "quorum|lease",
		"quorum: a majority confirms reads. lease: saves that round\n"+
			"trip, but a paused virtual machine may serve stale reads")
	f.choice(&f.c.StorageEngine, "storage-engine", strings.Join(storage.Names(), "|"),
		"engine of a new data directory, which keeps it for good;\n"+
			"memory needs --durability memory")
	f.add(&f.c.StopWait, "stop-wait", "after SIGTERM, keep serving for up to this long while a\n"+
		"shard needs this node for its quorum")
	f.add(&f.c.Timers.Election, "election-timeout",
		"time without a leader until an election. Make it five times\n"+
			"the longest round trip plus the longest disk sync")
	f.add(&f.c.Timers.Heartbeat, "heartbeat-interval", "maximum time between a leader's heartbeats")
	f.add(&f.c.RequestTimeout, "request-timeout",
		"maximum time of a request; one that takes longer fails")
	term.AddSize(f.cmd.Flags(), &f.c.RequestBytesMax, "max-request-bytes", f.c.RequestBytesMax,
		"maximum size of the keys and values in a request, such\nas 2MiB")
	f.add(&f.c.TxnOpsMax, "max-txn-ops", "maximum number of operations in a transaction")
	f.size(&f.c.QuotaBytes, "quota-backend-bytes",
		"maximum size of the stored data, such as 8GiB; above it\n"+
			"writes are refused. 0: only the disk limits it, or without\n"+
			"one a quarter of the node's memory")
	f.size(&f.c.CacheBytes, "cache-bytes",
		"size of the block cache, such as 1GiB.\n0: up to a sixth of the node's memory")
	f.add(&f.c.Pprof, "pprof", "serve profiles at /debug/pprof, to clients")
}

func (f flags) meter() {
	f.add(&f.c.SlowRequest, "slow-request",
		"log a request, and keep it for miruvor slow, if its\nresponse is not ready by then")
	f.add(&f.c.SlowResponse, "slow-response",
		"the same if its response is not sent by then; else three\ntimes --slow-request")
	t := &f.c.Tracing
	f.add(&t.Enabled, "tracing", "export requests as OpenTelemetry spans")
	f.add(&t.Address, "tracing-address", "receiver of OTLP over gRPC; https:// for TLS")
	f.add(&t.ServiceName, "tracing-service-name", "service.name of the spans")
	f.add(&t.InstanceID, "tracing-instance-id", "their service.instance.id; else the node's name")
	f.add(&t.SamplingRate, "tracing-sampling-rate",
		"how many of a million requests begin a trace. Sampled\ntraces of clients always continue")
}

func (f flags) etcd() {
	f.add(&f.c.WatchProgressInterval, "watch-progress-notify-interval",
		"how often an idle watch is sent a progress notification, if\nit asked for them")
	f.add(&f.c.StreamsMax, "max-concurrent-streams",
		"maximum number of concurrent requests and streams of a gRPC\nconnection")
	f.add(&f.c.KeepaliveMinTime, "grpc-keepalive-min-time",
		"minimum interval between a gRPC client's pings; one that\n"+
			"pings more often is disconnected")
	f.add(&f.c.KeepaliveInterval, "grpc-keepalive-interval",
		"ping a gRPC client that is idle for this long; 0 is never")
	f.add(&f.c.KeepaliveTimeout, "grpc-keepalive-timeout",
		"disconnect it if a ping takes this long; 0 is never")
}

// AddCompaction adds the flags of automatic compaction.
func AddCompaction(cmd *cobra.Command, c *config.Config) {
	f := flags{cmd: cmd}
	f.choice(&c.CompactionMode, "auto-compaction-mode", "periodic|revision",
		"delete old revisions by age or by count")
	f.add(&c.CompactionRetention, "auto-compaction-retention",
		"how much history to keep: an age (30m, 7d; a bare number\n"+
			"is hours) or a number of revisions; 0 is all of it")
}

func (f flags) backups() {
	f.add(&f.c.BackupTo, "backup-to", "s3://BUCKET/PREFIX or a folder for automatic backups.\n"+
		"Credentials come from AWS_ACCESS_KEY_ID and\n"+
		"AWS_SECRET_ACCESS_KEY, or ~/.aws/credentials;\n"+
		"or add ?credentials=web-identity, container or instance")
	f.add(&f.c.BackupEvery, "backup-every", "interval between backups")
	f.add(&f.c.BackupKeep, "backup-keep",
		"age at which backups are removed, but never the last one;\n0 keeps all")
	f.add(&f.c.BackupHistory, "backup-history",
		"also keep all changes between two backups, to restore\nany revision")
	f.add(&f.c.BackupEncryptTo, "backup-encrypt-to",
		"encrypt backups for these public age keys, or files of them")
	f.cmd.Flag("backup-every").DefValue = "1h"
	f.cmd.Flag("backup-keep").DefValue = "7d"
}

func (f flags) placement() {
	f.add(&f.c.ReplaceLostAfter, "replace-lost-after",
		"a node that is unreachable for this long is lost: other nodes\n"+
			"get its replicas, if there are more nodes than --replicas.\nAt least 10s; 0: never")
	f.add(&f.c.Labels, "label", "zone=NAME: where the node is. The replicas of a shard are\n"+
		"spread over as many zones as there are")
	f.add(&f.c.AvoidLeading, "avoid-leading",
		"leave the leadership of shards to other nodes: for a node with\n"+
			"high latency to the others and to clients")
	f.add(&f.c.AutoSplit, "auto-split", "split shards at --auto-split-bytes or --auto-split-load")
	f.size(&f.c.AutoSplitBytes, "auto-split-bytes",
		"size at which a shard is split, on the disk of a node;\nat least 16MiB")
	f.add((*splitLoad)(&f.c.AutoSplitLoad), "auto-split-load",
		"when a shard is split, if another node has room. auto: once its\n"+
			"calls wait. Else writes a second, or four times as many\nreads. 0: never")
	f.add(&f.c.CompareInterval, "compare-interval",
		"pause between two comparisons of a shard's replicas, and\n"+
			"between two checks of the node's files. 0: they go by\n"+
			"the data and the writes, and take about a day at most")
	f.size(&f.c.SnapshotRate, "snapshot-rate",
		"rate limit for snapshots that the node sends to new and\n"+
			"lagging replicas, in bytes a second. 0: no limit")
}
