package e2e

import (
	"maps"
	"slices"
)

// list has the tests that are left out, by reason.
type list map[string][]string

func (l list) tests() []string { return slices.Concat(slices.Collect(maps.Values(l))...) }

// reason returns "" for a test that is not listed.
func (l list) reason(test string) string {
	for reason, tests := range l {
		if slices.Contains(tests, test) {
			return reason
		}
	}
	return ""
}

const exceptionsMax = 8

// exceptions test what an operator may rely on, and fail. docs/reference/etcd.md has them too.
var exceptions = list{
	"snapshots have the storage version 3.6.0, so that etcd 3.6 can restore them too": {
		"e2e.TestCtlV3SnapshotVersion",
	},
	"it also wants the metrics of bbolt, the v2 store, the proxy and etcd's inner loops": {
		"e2e.TestNoMetricsMissing",
	},
	"the restore works, but member IDs are not the hashes that etcdutl writes into its files": {
		"e2e.TestRestoreCompactionRevBump",
	},
	"the recovery works, but the members can't be counted in a bbolt file afterwards": {
		"e2e.TestForceNewCluster_MemberCount",
	},
	"it deletes the directory of a node that is still stopping, which now and then fails " +
		"because the node writes a last file; TestClusterVersion has Unix peers too": {
		"e2e.TestEtcdUnixPeers",
	},
}

// internals test how etcd is built.
var internals = list{
	"it reads or damages the server's bbolt file": {
		"e2e.TestBreakConsistentIndexNewerThanSnapshot",
		"e2e.TestCompactHashCheckDetectCorruption",
		"e2e.TestCompactHashCheckDetectCorruptionWithFeatureGate",
		"e2e.TestCtlV3DefragOffline",
		"e2e.TestEtcdCorruptHash",
		"e2e.TestEtctlutlMigrate",
		"e2e.TestHTTPLivezReadyzHandler",
		"e2e.TestPeriodicCheckDetectsCorruption",
	},
	"it waits for a log message of one of etcd's components": {
		"common.TestAuthority",
		"e2e.TestBootstrapDefragFlag",
		"e2e.TestCompactHashCheckDetectCorruptionInterrupt",
		"e2e.TestCompactHashCheckDetectCorruptionInterruptWithFeatureGate",
		"e2e.TestConnectionRejectMessage",
		"e2e.TestEtcdDeprecatedFlags",
		"e2e.TestEtcdListenMetricsURLsWithMissingClientTLSInfo",
		"e2e.TestSnapshotCatchupEntriesFlag",
		"e2e.TestWarningApplyDuration",
	},
	"it is about the v2 store": {
		"e2e.TestV2DeprecationEnforceDefaultValue", "e2e.TestV2DeprecationNotYet",
	},
	"it is about the proxies in etcd's binary": {
		"e2e.TestGateway",
		"e2e.TestGrpcProxyAutoSync",
		"e2e.TestGrpcProxyTLSVersions",
		"e2e.TestGrpcproxyAndCommonName",
		"e2e.TestGrpcproxyAndListenCipherSuite",
	},
	"it expects the hash that etcd takes as its cluster ID": {"e2e.TestCtlV3GetFormat"},
}

// unrunnable tests are not run with any server.
var unrunnable = list{
	"it names a host outside this machine": {
		"e2e.TestCtlV3MemberAddAsLearnerWithOneMemberDown", "e2e.TestEtcdPeerLocalAddr",
	},
	"the module lacks its configuration file": {"e2e.TestEtcdExampleConfig"},
}

// alone are the tests that use all processors, or have tight time limits. They run one at a time.
var alone = []string{
	"e2e.TestCtlV3AuthCertCNWithWithConcurrentOperation",
	"e2e.TestEtcdHealthyWithTinySnapshotCatchupEntries",
	// These send a signal to etcdctl, and expect the end of its watch in the very next scrape.
	"e2e.TestV3MetricsInsecure",
	"e2e.TestV3MetricsSecure",
	"e2e.TestWatchDelayForEvent",
	"e2e.TestWatchDelayForManualProgressNotification",
	"e2e.TestWatchDelayForPeriodicProgressNotification",
}

// inMemory are the tests whose files are kept off the disk. This one checks that long reads don't
// starve a watch, but its limit of 150 ms includes a put's sync, which on a shared disk may take
// longer.
var inMemory = []string{"e2e.TestWatchDelayForEvent"}
