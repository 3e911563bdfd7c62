package config

import (
	"cmp"
	"strconv"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
)

// fitBounds replaces numbers that only etcd accepts: by what they mean there, or else by the
// nearest bound.
func (r *resolver) fitBounds() {
	const etcdsCostMax = 31
	defaults := Default()
	if r.BcryptCost < auth.BcryptCostMin || r.BcryptCost > etcdsCostMax {
		fit(r, "bcrypt-cost", &r.BcryptCost, defaults.BcryptCost)
	}
	fit(r, "bcrypt-cost", &r.BcryptCost, min(r.BcryptCost, auth.BcryptCostMax))
	fit(r, "max-txn-ops", &r.TxnOpsMax, min(max(r.TxnOpsMax, 1), txnOpsCeil))
	size := &r.RequestBytesMax
	fit(r, "max-request-bytes", size, min(max(*size, requestBytesMin), node.RequestBytesCeil))
	fit(r, "token-ttl", &r.TokenTTL, max(cmp.Or(r.TokenTTL, defaults.TokenTTL), time.Second))
	progress := &r.WatchProgressInterval
	*progress = cmp.Or(max(*progress, 0), defaults.WatchProgressInterval)
	fit(r, "watch-progress-notify-interval", progress, max(*progress, progressIntervalMin))
	r.StreamsMax = cmp.Or(r.StreamsMax, defaults.StreamsMax)
	r.KeepaliveMinTime = max(r.KeepaliveMinTime, 0)
	r.KeepaliveInterval = max(r.KeepaliveInterval, 0)
	r.KeepaliveTimeout = max(r.KeepaliveTimeout, 0)
	fit(r, "auto-compaction-retention", &r.CompactionRetention, r.fittingRetention())
}

func fit[T comparable](r *resolver, flag string, value *T, fitting T) {
	r.unwiseIf(*value != fitting, "--%s is %v, and counts as %v", flag, *value, fitting)
	*value = fitting
}

// fittingRetention never keeps less history than CompactionRetention does in etcd.
func (r *resolver) fittingRetention() string {
	const all = "0"
	text := r.CompactionRetention
	number, _ := strconv.ParseInt(text, 10, 64) // 0 if it is none
	age, _ := time.ParseDuration(text)
	switch byRevision := r.CompactionMode == "revision"; {
	case age < 0, number > int64(kv.RevisionMax):
		return all
	case byRevision && age > 0: // etcd keeps a revision for each nanosecond
		return all
	case byRevision:
	case age > node.RetentionMax, number > int64(node.RetentionMax/time.Hour):
		return all
	case age > 0 && age < time.Second:
		return "1s"
	}
	return text
}
