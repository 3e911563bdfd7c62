package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/backup/encryption"
	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server/tracing"
	"github.com/miruvor/miruvor/internal/storage"
)

// Resolved is a Config in the types of the packages that use it.
type Resolved struct {
	// Node lacks what the process provides: the logger, and its share of memory and files.
	Node node.Config
	// Clients has at least one address.
	Clients, Metrics []Address
	ClientTLS        ClientTLS
	PeerTLS          PeerTLS
	Auth             auth.Policy
	AuditLog         string
	Meter            meter.Options
	Tracing          tracing.Config
	GRPC             etcdapi.ServerOptions
	ProgressInterval time.Duration
	StrictReconfig   bool
	LearnersMax      *int
	NoGateway        bool
	Sites            Sites
	// PeerURLs are those that the node advertises, with AsEtcd.
	PeerURLs []netaddr.URL
	// MustDiscover is true if the caller has to discover Config.MemberURLs, and resolve again.
	MustDiscover bool
	// Source is the cluster to follow.
	Source etcdclient.Options
	// ReadOnly means that the node refuses writes.
	ReadOnly bool
	// Warnings are for the log.
	Warnings []string
}

// resolver collects the errors in a Config.
type resolver struct {
	Config
	errs     []error
	warnings []string
	// strict is datadir.IsStrict, with AsEtcd.
	strict bool
}

// add records err unless it is nil.
func (r *resolver) add(err error) {
	if err != nil {
		r.errs = append(r.errs, err)
	}
}

func (r *resolver) refuseIf(wrong bool, format string, args ...any) {
	if wrong {
		r.add(fmt.Errorf(format, args...))
	}
}

// unwiseIf is refuseIf for settings with which etcd starts. With AsEtcd it only warns.
func (r *resolver) unwiseIf(unwise bool, format string, args ...any) {
	r.refuseIf(unwise && !r.AsEtcd, format, args...)
	if unwise && r.AsEtcd {
		r.warnings = append(r.warnings, fmt.Errorf(format, args...).Error())
	}
}

// Resolve checks c, fills in what follows from it, and reads the keys that it names. If there are
// errors, it returns all of them, with an incomplete result.
func (c Config) Resolve() (*Resolved, error) {
	c.Dir = cmp.Or(c.Dir, filepath.Join(DataRoot, c.Name))
	c.isolateReadOnly()
	r := &resolver{Config: c}
	if c.AsEtcd {
		r.fitBounds()
	}
	r.checkZeros()
	zeros := len(r.errs)
	r.checkRequests()
	r.checkTimers()
	out := &Resolved{
		ClientTLS: r.clientTLS(), PeerTLS: r.peerTLS(), Auth: r.authPolicy(),
		AuditLog: c.AuditLog, GRPC: c.grpc(), StrictReconfig: c.StrictReconfig,
		ProgressInterval: c.WatchProgressInterval, Meter: r.meter(), Tracing: r.tracing(),
		LearnersMax: c.LearnersMax, NoGateway: c.NoGateway, ReadOnly: c.ReadOnly,
	}
	if c.AsEtcd {
		r.resolveAsEtcd(out)
	} else {
		listed := c.listedPeer()
		r.resolveAddresses(out, listed)
		out.Node = r.node()
		out.Node.Cluster = r.cluster(listed != "")
		out.Node.Cluster.PeerFromMembers = c.AdvertisePeer == "" && listed != ""
	}
	out.Source, out.Sites.APIOrigins = r.source(), r.origins()
	r.checkPlacement()
	if len(r.errs) == zeros { // the node would repeat any other error
		r.add(out.Node.Validate())
	}
	out.Warnings = r.warnings
	return out, errors.Join(r.errs...)
}

func (r *resolver) node() node.Config {
	n := node.Config{
		Name: r.Name, Dir: r.Dir, ReusePort: r.ReusePort,
		Listen: r.Peer, AdvertisePeer: r.AdvertisePeer, AdvertiseClient: r.AdvertiseClient,
		Durability: node.Durability(r.Durability), Engine: storage.Name(r.StorageEngine),
		QuotaBytes: r.QuotaBytes, CacheBytes: r.CacheBytes,
		AutoCompaction: r.autoCompaction(), Backups: r.backups(),
		ReadMode: replica.ReadQuorum, RequestTimeout: r.RequestTimeout, Limits: kv.DefaultLimits,
		Zone: r.zone(), AvoidLeading: r.AvoidLeading, Timers: timing.New(r.Timers),
		ReplaceAfter: r.ReplaceLostAfter, SnapshotRate: r.SnapshotRate,
	}
	n.Limits.RequestBytesMax, n.Limits.OpsMax = r.RequestBytesMax, r.TxnOpsMax
	n.CompareInterval, n.CompareAtStart = r.CompareInterval, r.CompareAtStart
	if r.ReadMode == "lease" {
		n.ReadMode = replica.ReadLease
	}
	if r.AutoSplit {
		n.AutoSplitBytes, n.AutoSplitLoad = r.AutoSplitBytes, r.AutoSplitLoad
	}
	return n
}

func (c *Config) grpc() etcdapi.ServerOptions {
	const never = math.MaxInt64
	return etcdapi.ServerOptions{
		StreamsMax:        c.StreamsMax,
		KeepaliveMinTime:  max(c.KeepaliveMinTime, 1), // 0 would select the default
		KeepaliveInterval: cmp.Or(c.KeepaliveInterval, never),
		KeepaliveTimeout:  cmp.Or(c.KeepaliveTimeout, never),
	}
}

func (r *resolver) autoCompaction() control.AutoCompaction {
	const hoursMax = 1 << 20 // more than the node accepts, and no overflow
	text := r.CompactionRetention
	number, err := notation.Whole(text)
	if r.CompactionMode == "revision" {
		r.refuseIf(err != nil || number < 0,
			"--auto-compaction-retention is %q, it must be a number of revisions", text)
		return control.AutoCompaction{Revisions: number}
	}
	age := time.Duration(min(max(number, -1), hoursMax)) * time.Hour
	if err != nil {
		age, err = notation.Duration(text)
	}
	r.refuseIf(err != nil, "--auto-compaction-retention is %q, it must be an age like 30m or 7d, "+
		"or a number of hours", text)
	if r.BackupHistory && r.BackupTo != "" && age > 0 { // or the saved changes would have gaps
		age = max(age, 2*r.BackupEvery)
	}
	return control.AutoCompaction{Retention: age}
}

func (r *resolver) backups() archive.Plan {
	if r.BackupTo == "" {
		return archive.Plan{}
	}
	to, err := archive.New(r.BackupTo)
	r.refuseIf(err != nil, "--backup-to: %w", err)
	recipients, err := encryption.ParseRecipients(r.BackupEncryptTo)
	r.refuseIf(err != nil, "--backup-encrypt-to: %w", err)
	return archive.Plan{
		To: to, Every: r.BackupEvery, Keep: r.BackupKeep, History: r.BackupHistory,
		EncryptTo: recipients,
	}
}

// zone returns the label zone. It may be empty, as from a template on a machine without one.
func (r *resolver) zone() (zone string) {
	const bytesMax = 64
	for _, label := range r.Labels {
		var ok bool
		zone, ok = strings.CutPrefix(label, "zone=")
		r.refuseIf(!ok || len(zone) > bytesMax,
			"--label is %q, it must be zone=NAME, with a name of up to %d bytes", label, bytesMax)
	}
	return zone
}

// CheckDir refuses a start that would ignore the data in the directory, or that needs data which
// is not there.
func (c *Resolved) CheckDir() error {
	dir, cluster := c.Node.Dir, &c.Node.Cluster
	switch _, err := os.Stat(filepath.Join(dir, datadir.DescriptionFile)); {
	case err == nil && c.Node.Durability == node.DurabilityMemory:
		return fmt.Errorf("--durability is memory, but %s holds the data of a node, "+
			"which would not be read: give another --data or another --durability", dir)
	case c.MustDiscover, datadir.HoldsEtcd(dir):
	case err != nil && cluster.MustExist && len(cluster.Members) <= 1 && len(cluster.Join) == 0:
		return fmt.Errorf("--initial-cluster-state is existing, but %s has no data and "+
			"--initial-cluster names no other node: a new cluster would begin. That is also the "+
			"state once --found-until has passed", dir)
	}
	return nil
}
