package etcdflags

import "strings"

// Effect is how Miruvor treats an etcd flag.
type Effect int

const (
	// Done flags work as in etcd.
	Done Effect = iota
	// Ignored flags change nothing here. The log says so at the start.
	Ignored
	// Refused flags keep the node from starting, since ignoring them would be dangerous.
	Refused
)

// Flag describes an etcd flag.
type Flag struct {
	Name string
	// Default is etcd's.
	Default string
	Effect  Effect
	// Setting is the setting of miruvor start with the same meaning, or "".
	Setting string
	// Text says what is different if the flag is Done, why it is Ignored, or what to do
	// instead if it is Refused.
	Text string
	// gate is the feature gate that an experimental switch has become.
	gate string
}

// IsBool reports whether the flag can be given without a value.
func (f *Flag) IsBool() bool { return f.Default == "true" || f.Default == "false" }

// Find returns the flag with a name, or nil. Names of etcd 3.5 and 3.6 that begin with
// experimental- are known as well.
func Find(name string) *Flag {
	for i := range Flags {
		if Flags[i].Name == name {
			return &Flags[i]
		}
	}
	if known, ok := strings.CutPrefix(name, "experimental-"); ok {
		if gate := experimental[known]; gate != nil {
			return gate
		}
		return Find(known)
	}
	return nil
}

// experimental are switches that have become feature gates.
var experimental = func() map[string]*Flag {
	gates := map[string]*Flag{}
	for name, gate := range map[string]string{
		"initial-corrupt-check":             "InitialCorruptCheck",
		"compact-hash-check-enabled":        "CompactHashCheck",
		"enable-lease-checkpoint":           "LeaseCheckpoint",
		"enable-lease-checkpoint-persist":   "LeaseCheckpointPersist",
		"txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
		"stop-grpc-service-on-defrag":       "StopGRPCServiceOnDefrag",
		"set-member-localaddr":              "SetMemberLocalAddr",
	} {
		gates[name] = &Flag{Name: "feature-gates", Default: "false", gate: gate}
	}
	return gates
}()

const (
	notNeeded    = "Miruvor does not need it"
	featureGates = "only InitialCorruptCheck and SetMemberLocalAddr count. Lease checkpoints " +
		"are always on, and so are the comparisons of CompactHashCheck"
	ofRaft       = "a starting node always campaigns early; its pre-vote disturbs no leader"
	ofPeers      = "keep-alives hold a connection between nodes open, however slow it is"
	ofStorage    = "the data is not stored by bbolt"
	ofCompaction = "compaction adapts to the load"
	ofDiscovery  = "they belong to v2 discovery"
	useV3        = "etcd 3.7 has no v2 discovery either: use --discovery-endpoints"
)

// Flags are all flags of etcd 3.7, by theme.
var Flags = []Flag{
	{Name: "name", Default: "default", Setting: "name"},
	{
		Name: "data-dir", Setting: "data",
		Text: "is NAME.etcd by default, as in etcd. etcd's data in it is taken over",
	},
	{Name: "wal-dir", Text: "a takeover reads etcd's log there. The node's own is in `data-dir`"},
	{
		Name: "config-file",
		Text: "a file with etcd's names. Flags and variables beside it are ignored, as in etcd",
	},
	{Name: "listen-client-urls", Default: "http://localhost:2379", Setting: "client"},
	{
		Name: "listen-client-http-urls", Setting: "client",
		Text: "clients are served there too. All client ports speak gRPC and HTTP",
	},
	{
		Name: "listen-metrics-urls", Setting: "metrics",
		Text: "has `/metrics`, `/health`, `/livez` and `/readyz`",
	},
	{Name: "listen-peer-urls", Default: "http://localhost:2380", Setting: "peer"},
	{Name: "advertise-client-urls", Default: "http://localhost:2379", Setting: "advertise-client"},
	{
		Name: "initial-advertise-peer-urls", Default: "http://localhost:2380",
		Setting: "advertise-peer",
	},
	{Name: "initial-cluster", Default: "default=http://localhost:2380", Setting: "initial-cluster"},
	{
		Name: "initial-cluster-state", Default: "new",
		Text: "a node asks the others whether the cluster exists. With `existing`, one without " +
			"data joins the nodes that `initial-cluster` names, if it was added",
	},
	{
		Name: "initial-cluster-token", Default: "etcd-cluster", Setting: "initial-cluster-token",
	},

	{Name: "cert-file", Setting: "cert-file"},
	{Name: "key-file", Setting: "key-file"},
	{
		Name: "trusted-ca-file", Setting: "client-ca-file",
		Text: "clients need a certificate, as in etcd",
	},
	{
		Name: "client-cert-auth", Default: "false", Setting: "client-cert-required",
		Text: "only with it does a common name sign in (`client-cert-sign-in`), as in etcd",
	},
	{
		Name: "auto-tls", Default: "false", Setting: "auto-tls",
		Text: "writes `fixtures/client/cert.pem`. Unlike in etcd, `trusted-ca-file` still counts",
	},
	{Name: "cipher-suites", Setting: "cipher-suites", Text: "insecure ones get a warning"},
	{Name: "tls-min-version", Default: "TLS1.2", Setting: "tls-min-version"},
	{Name: "tls-max-version", Setting: "tls-max-version", Text: "between nodes it is always 1.3"},
	{Name: "peer-cert-file", Setting: "peer-cert-file"},
	{Name: "peer-key-file", Setting: "peer-key-file"},
	{Name: "peer-trusted-ca-file", Setting: "peer-ca-file"},
	{
		Name: "peer-client-cert-auth", Default: "false",
		Text: "implied by `peer-trusted-ca-file`. Without that, the system's CAs count",
	},
	{Name: "peer-cert-allowed-cn", Setting: "peer-allowed-names"},
	{Name: "peer-cert-allowed-hostname", Setting: "peer-allowed-names"},
	{
		Name: "peer-auto-tls", Default: "false",
		Text: "encrypts and verifies nobody, as in etcd. The certificate stays in memory",
	},
	{Name: "client-cert-allowed-hostname", Setting: "client-allowed-names"},
	{Name: "client-crl-file", Setting: "client-crl-file"},
	{Name: "peer-crl-file", Setting: "peer-crl-file"},
	{
		Name: "client-cert-file", Effect: Ignored,
		Text: "the node is no client of its own port",
	},
	{
		Name: "client-key-file", Effect: Ignored,
		Text: "the node is no client of its own port",
	},
	{Name: "peer-client-cert-file", Setting: "peer-client-cert-file"},
	{Name: "peer-client-key-file", Setting: "peer-client-key-file"},
	{
		Name: "peer-skip-client-san-verification", Default: "false",
		Text: "the certificate of a node that dials need not name its host",
	},
	{Name: "self-signed-cert-validity", Default: "1", Text: "years, for `auto-tls`"},

	{
		Name: "auth-token", Default: "simple", Setting: "jwt-private-key",
		Text: "`jwt` with `priv-key`, `pub-key`, `sign-method` and `ttl`, as in etcd. `simple` " +
			"is Miruvor's own tokens, which are valid on all nodes",
	},
	{
		Name: "auth-token-ttl", Default: "300", Setting: "token-ttl",
		Text: "without it, a token expires after an idle day",
	},
	{
		Name: "bcrypt-cost", Default: "10", Setting: "bcrypt-cost",
		Text: "from 4 to 16",
	},
	{Name: "cors", Default: "*", Text: "without it no other origin may call; `*` allows all"},
	{Name: "host-whitelist", Default: "*"},

	{Name: "auto-compaction-mode", Default: "periodic", Setting: "auto-compaction-mode"},
	{Name: "auto-compaction-retention", Default: "0", Setting: "auto-compaction-retention"},
	{
		Name: "quota-backend-bytes", Default: "0", Setting: "quota-backend-bytes",
		Text: "without it only the disk is the limit, not 2 GiB",
	},
	{
		Name: "max-request-bytes", Default: "1572864", Setting: "max-request-bytes",
		Text: "more than 32 MiB counts as 32 MiB, with a warning",
	},
	{Name: "max-txn-ops", Default: "128", Setting: "max-txn-ops", Text: "at most 100,000"},
	{
		Name: "max-concurrent-streams", Default: "4294967295",
		Setting: "max-concurrent-streams",
	},
	{
		Name: "watch-progress-notify-interval", Default: "0s",
		Setting: "watch-progress-notify-interval", Text: "is 10 minutes by default, as in etcd",
	},
	{Name: "grpc-keepalive-min-time", Default: "5s", Setting: "grpc-keepalive-min-time"},
	{Name: "grpc-keepalive-interval", Default: "2h0m0s", Setting: "grpc-keepalive-interval"},
	{Name: "grpc-keepalive-timeout", Default: "20s", Setting: "grpc-keepalive-timeout"},
	{Name: "enable-pprof", Default: "false", Setting: "pprof"},
	{
		Name: "metrics", Default: "basic", Effect: Ignored,
		Text: "the histograms of `extensive` are always there",
	},

	{
		Name: "log-level", Default: "info", Setting: "log-level",
		Text: "`panic` and `fatal` are `error`",
	},
	{Name: "log-format", Default: "json", Setting: "log-format"},
	{Name: "log-outputs", Default: "default", Text: "`systemd/journal` is standard error"},
	{Name: "logger", Default: "zap", Effect: Ignored, Text: notNeeded},
	{Name: "enable-log-rotation", Default: "false"},
	{
		Name: "log-rotation-config-json",
		Default: `{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, ` +
			`"compress": false}`,
	},

	{
		Name: "force-new-cluster", Default: "false",
		Text: "drops all other members. If it stays set, it counts again only without a quorum",
	},
	{
		Name: "unsafe-no-fsync", Default: "false", Setting: "durability",
		Text: "is `durability: os`: recent writes are lost when machines lose power",
	},
	{Name: "discovery", Effect: Refused, Text: useV3},
	{Name: "discovery-endpoints"},
	{Name: "discovery-token"},
	{Name: "discovery-srv"},
	{Name: "discovery-srv-name"},
	{Name: "discovery-proxy", Effect: Ignored, Text: ofDiscovery},
	{Name: "discovery-fallback", Default: "exit", Effect: Ignored, Text: ofDiscovery},
	{Name: "discovery-cacert"},
	{Name: "discovery-cert"},
	{Name: "discovery-key"},
	{Name: "discovery-user"},
	{Name: "discovery-password"},
	{Name: "discovery-dial-timeout", Default: "2s"},
	{Name: "discovery-request-timeout", Default: "5s"},
	{Name: "discovery-keepalive-time", Default: "2s"},
	{Name: "discovery-keepalive-timeout", Default: "6s"},
	{Name: "discovery-insecure-transport", Default: "true"},
	{Name: "discovery-insecure-skip-tls-verify", Default: "false"},

	{Name: "feature-gates", Effect: Ignored, Text: featureGates},
	{
		Name: "snapshot-count", Default: "10000", Effect: Ignored,
		Text: "the log is kept as long as a node needs it",
	},
	{Name: "snapshot-catchup-entries", Default: "5000", Effect: Ignored, Text: notNeeded},
	{Name: "max-snapshots", Default: "5", Effect: Ignored, Text: notNeeded},
	{Name: "max-wals", Default: "5", Effect: Ignored, Text: notNeeded},
	{
		Name: "heartbeat-interval", Default: "100", Setting: "heartbeat-interval",
		Text: "heartbeats are at most 100 ms apart",
	},
	{
		Name: "election-timeout", Default: "1000", Setting: "election-timeout",
		Text: "is 600 ms unless it is given, and grows with the measured round trips",
	},
	{Name: "initial-election-tick-advance", Default: "true", Effect: Ignored, Text: ofRaft},
	{Name: "pre-vote", Default: "true", Effect: Ignored, Text: "it is always on"},
	{Name: "raft-read-timeout", Default: "5s", Effect: Ignored, Text: ofPeers},
	{Name: "raft-write-timeout", Default: "5s", Effect: Ignored, Text: ofPeers},
	{
		Name: "strict-reconfig-check", Default: "true", Effect: Done,
		Text: "members can change once a majority has been connected for 5 s. " +
			"Even with `false`, no change may cost the majority",
	},
	{Name: "max-learners", Default: "1", Text: "without it there is no limit"},
	{Name: "backend-batch-interval", Default: "0s", Effect: Ignored, Text: ofStorage},
	{Name: "backend-batch-limit", Default: "0", Effect: Ignored, Text: ofStorage},
	{Name: "backend-bbolt-freelist-type", Effect: Ignored, Text: ofStorage},
	{
		Name: "bootstrap-defrag-threshold-megabytes", Default: "0", Effect: Ignored,
		Text: ofStorage,
	},
	{
		Name: "memory-mlock", Default: "false", Effect: Ignored,
		Text: "no file is mapped into memory. To keep the caches in RAM, turn swap off",
	},
	{Name: "compaction-batch-limit", Default: "0", Effect: Ignored, Text: ofCompaction},
	{Name: "compaction-sleep-interval", Default: "0s", Effect: Ignored, Text: ofCompaction},
	{
		Name: "corrupt-check-time", Default: "0s", Setting: "compare-interval",
		Text: "replicas are also compared without it",
	},
	{
		Name: "compact-hash-check-time", Default: "1m0s", Setting: "compare-interval",
		Text: "the shorter of the two times counts",
	},
	{
		Name: "downgrade-check-time", Default: "5s", Effect: Ignored,
		Text: "there is no downgrade",
	},
	{Name: "v2-deprecation", Default: "write-only", Effect: Ignored, Text: notNeeded},
	{Name: "socket-reuse-port", Default: "false"},
	{Name: "socket-reuse-address", Default: "false", Effect: Ignored, Text: "it is always on"},
	{
		Name: "enable-grpc-gateway", Default: "true",
		Text: "`false` turns off `/v3/`. Miruvor's own HTTP API stays",
	},
	{
		Name: "warning-apply-duration", Default: "100ms", Setting: "slow-request",
		Text: "includes the wait for the log and the quorum",
	},
	{Name: "warning-unary-request-duration", Default: "300ms", Setting: "slow-response"},
	{Name: "enable-distributed-tracing", Default: "false", Setting: "tracing"},
	{Name: "distributed-tracing-address", Default: "localhost:4317", Setting: "tracing-address"},
	{Name: "distributed-tracing-service-name", Default: "etcd", Setting: "tracing-service-name"},
	{Name: "distributed-tracing-instance-id", Setting: "tracing-instance-id"},
	{Name: "distributed-tracing-sampling-rate", Default: "0", Setting: "tracing-sampling-rate"},

	{Name: "version", Default: "false"},
	{Name: "help", Default: "false"},
}
