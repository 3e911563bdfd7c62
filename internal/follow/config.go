package follow

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// Config has what a Store needs. Endpoints are only for a cluster, Go and Copies for a tenant.
type Config struct {
	// NodeName is for messages.
	NodeName string
	// Endpoints are those of the source, by this node's settings. With them a new cluster begins
	// to follow. A node without them uses those that the cluster has recorded.
	Endpoints []string
	// Dial returns a client of the source. It does not block.
	Dial func(Address) (Source, error)
	// Save writes the cluster's keys to a file before they are deleted, and returns its name.
	Save func(ctx context.Context, keep Keep) (string, error)
	// Kept, unless nil, lists the files of Save that this node has. It does not block.
	Kept func() []string
	// Forwarded returns the results of Store.Forwarded on all nodes that answer, joined.
	Forwarded func(ctx context.Context, after kv.Revision) []kv.Revision
	// Renewed returns the results of Store.Renewed likewise.
	Renewed func(ctx context.Context) []kv.LeaseID
	// Layout describes a cluster, and is nil for a tenant. It does not block.
	Layout func() Layout
	// IsJustRestored, if set, reports whether the node runs for the first time, and it or another
	// such node has started from a backup.
	IsJustRestored func(ctx context.Context) bool
	// Time returns the time, and whether most nodes agree on it. It does not block.
	Time func() (now time.Time, agreed bool)
	// ReadOnly refuses all changes of keys, and compactions.
	ReadOnly bool
	// Host has the tenants of a cluster, and Cluster is the Store of a tenant's cluster. With nil
	// each follows and is fenced by itself.
	Host    Host
	Cluster *Store
	// Go runs the loops of a tenant in the background, with a context that ends when it is removed.
	// With nil it can't follow. A cluster with a Host needs Go to raise its revisions.
	Go func(run func(context.Context))
	// Copies has an element for each copy that runs on this node. Further ones wait while it is
	// full. With nil none waits.
	Copies         chan struct{}
	Limits         kv.Limits
	RequestTimeout time.Duration
	Runtime        sched.Runtime
	Log            *slog.Logger
}

// Keep says how long Config.Save keeps a file.
type Keep int

const (
	// KeepAlways is for keys that the source seems to have lost. Only the operator deletes them.
	KeepAlways Keep = iota
	// KeepRecent is for keys that the source seems to have compacted. Later files replace them.
	KeepRecent
	// KeepUsers is like KeepRecent, for users that the source seems to have deleted.
	KeepUsers
	// KeepReplaced is like KeepRecent, for keys of a tenant that was restored or rewound.
	KeepReplaced
)

// Layout is what decides whether a cluster with data can follow.
type Layout struct {
	HasSplit, HasTenants bool
	// RestoredAt is the revision of the backup from which the node has started, or 0.
	RestoredAt kv.Revision
	// Founding is 0 until the node knows it.
	Founding kv.FoundingID
}

// Node is the local node. All of its methods time out by themselves.
type Node interface {
	kv.Tenant
	ListVersions(ctx context.Context, req wire.ListVersions) (*wire.VersionPage, error)
	// Mode returns the last mode and epoch that the node has heard of. It does not block.
	Mode() (wire.Mode, uint64)
	Follow(ctx context.Context, req wire.Follow) (wire.Followed, error)
	MirrorLease(ctx context.Context, req wire.Lease) error
}

// Source is the cluster that is followed. Its methods are safe for concurrent use, linearizable,
// and time out by themselves. Those of kv.Store and kv.Maintainer have the same meaning here, and
// return kv.ErrFenced for a write that a fence refuses.
type Source interface {
	// Head returns the current revision. It returns kv.ErrCompacted or kv.ErrFutureRevision if at
	// is not 0, and can't be read.
	Head(ctx context.Context, at kv.Revision) (Head, error)
	Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error)
	// Peek is Range at the first endpoint that answers, whatever it leads to. If none does, and one
	// refuses the user or a certificate, it returns ErrDenied.
	Peek(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error)
	Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error)
	Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error)
	// Watch watches all keys; from 0 on, it has all that changes after it returns. The caller
	// closes the stream.
	Watch(ctx context.Context, from kv.Revision) (Stream, error)
	// Snapshot downloads a snapshot in etcd's format. The caller closes it.
	Snapshot(ctx context.Context, progress func(done, total int64)) (io.ReadSeekCloser, error)

	LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error)
	LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error)
	LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error)
	LeaseTimeToLive(ctx context.Context, id kv.LeaseID, keys bool) (kv.Lease, error)
	Leases(ctx context.Context) (kv.LeaseList, error)

	Alarms(ctx context.Context) ([]kv.Alarm, error)
	RaiseAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error)
	ClearAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error)

	// Users returns known if the source's users and roles have its revision. Otherwise it returns
	// them without passwords. Their revision is 0 if the source does not tell it, as etcd 3.4.
	Users(ctx context.Context, known *auth.Tables) (*auth.Tables, error)
	// ChangeUsers makes the calls that turn before into after. It is not atomic.
	ChangeUsers(ctx context.Context, before, after *auth.Tables) error
	Close()
}

// ErrDenied is the error of a Source that runs, and refuses the follower's credentials. That is not
// the fault of the follower's clients, so they get kv.ErrNotReady.
var ErrDenied = kv.Because(kv.ErrNotReady, "the source refuses the credentials")

// Head is a source's identity and current revision.
type Head struct {
	Cluster  kv.ClusterID
	Revision kv.Revision
	// Term is that of Raft, or 0 if the source does not tell.
	Term uint64
	// Replaced means that no endpoint leads to the source of the Guard, and most lead to this one.
	// Only Head at 0 tells that. All other calls fail meanwhile.
	Replaced bool
}

// Stream is a watch of a Source, for one goroutine.
type Stream interface {
	// Next returns the next response, or one with revision 0 if none comes within wait. It returns
	// kv.ErrCompacted if events are lost.
	Next(wait time.Duration) (kv.WatchResponse, error)
	// Progress asks for a response with the current revision, if the source may skip revisions.
	Progress()
	Close()
}
