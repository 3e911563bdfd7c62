package config

import (
	"time"

	"github.com/miruvor/miruvor/internal/node"
)

const (
	requestBytesMin = 1 << 10
	txnOpsCeil      = 100_000
	// progressIntervalMin is etcd's.
	progressIntervalMin = 100 * time.Millisecond
)

// checkZeros refuses zeros that package node would replace by its defaults.
func (r *resolver) checkZeros() {
	r.refuseIf(r.InitialShards == 0, "--initial-shards is 0, it must be more")
	r.refuseIf(r.Replicas == 0, "--replicas is 0, it must be more")
	r.refuseIf(r.RequestTimeout == 0, "--request-timeout is 0, it must be more")
}

func (r *resolver) checkRequests() {
	r.within("max-request-bytes", r.RequestBytesMax, requestBytesMin, node.RequestBytesCeil)
	r.within("max-txn-ops", r.TxnOpsMax, 1, txnOpsCeil)
	r.atLeast("watch-progress-notify-interval", r.WatchProgressInterval, progressIntervalMin)
	r.atLeast("grpc-keepalive-min-time", r.KeepaliveMinTime, 0)
	r.atLeast("grpc-keepalive-interval", r.KeepaliveInterval, 0)
	r.atLeast("grpc-keepalive-timeout", r.KeepaliveTimeout, 0)
	r.refuseIf(r.StreamsMax == 0, "--max-concurrent-streams is 0, it must be 1 at least")
}

func (r *resolver) checkPlacement() {
	r.refuseIf(r.ReplaceLostAfter != 0 && r.ReplaceLostAfter < 10*time.Second,
		"--replace-lost-after is %v, it must be 0 or at least 10s", r.ReplaceLostAfter)
	// About that much is in memtables, which a shard's size leaves out.
	r.refuseIf(r.AutoSplitBytes < 16<<20, "--auto-split-bytes is %d, it must be at least 16MiB; "+
		"--auto-split=false has no shard split", r.AutoSplitBytes)
	// Fewer requests don't show where the load is.
	r.refuseIf(r.AutoSplitLoad > 0 && r.AutoSplitLoad < 100,
		"--auto-split-load is %d, it must be auto, 0 or at least 100", r.AutoSplitLoad)
	// At that rate, 8 GiB take two and a half hours.
	r.refuseIf(r.CompareInterval < 0 || r.CompareInterval > 365*24*time.Hour,
		"--compare-interval is %v, it must be positive, and a year at most", r.CompareInterval)
	r.refuseIf(r.SnapshotRate != 0 && r.SnapshotRate < 1<<20,
		"--snapshot-rate is %d, it must be 0 or at least 1MiB", r.SnapshotRate)
}

func (r *resolver) within(flag string, value, least, most int) {
	r.refuseIf(value < least || value > most,
		"--%s is %d, it must be from %d to %d", flag, value, least, most)
}

func (r *resolver) atLeast(flag string, value, least time.Duration) {
	r.refuseIf(value < least, "--%s is %v, it must be %v at least", flag, value, least)
}
