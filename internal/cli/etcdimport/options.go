package etcdimport

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/kv"
)

// Options are the options of an import. From or File, To and Limits are required.
type Options struct {
	// The source is a running server, From, or else File. The caller closes it.
	From *clientv3.Client
	File *File
	// To is the target. Nobody else may write the imported keys.
	To kv.Store
	// Catalog has the tenants of To. With nil, all keys go to the tenant that To reaches.
	Catalog Catalog
	// OnlyDefault leaves out the keys under the prefixes of tenants.
	OnlyDefault bool
	// Prefix is the prefix of the keys to import; empty for all.
	Prefix []byte
	// Follow continues with the changes of the source, until the context ends. It needs From.
	Follow bool
	// UntilIdle ends following once everything is in the target and there was no change
	// for this time; 0 is never.
	UntilIdle time.Duration
	// Overwrite accepts a target that already has keys with the prefix. Keys that the
	// source does not have are deleted.
	Overwrite bool
	// Verify compares both sides at the end.
	Verify bool
	// Limits are the limits of the target.
	Limits kv.Limits
	// RequestTimeout is the timeout for one attempt of a request, RetryFor the time for
	// which temporary errors are retried. 0 is 10 s and 10 min.
	RequestTimeout, RetryFor time.Duration
	Logger                   *slog.Logger
	// Progress, if set, is called periodically, never concurrently.
	Progress func(Progress)
}

const (
	requestTimeoutDefault = 10 * time.Second
	retryForDefault       = 10 * time.Minute
)

func (o *Options) complete() error {
	o.RequestTimeout = cmp.Or(o.RequestTimeout, requestTimeoutDefault)
	o.RetryFor = cmp.Or(o.RetryFor, retryForDefault)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	if o.Limits.OpsMax < 1 || o.Limits.RequestBytesMax < 1 {
		return kv.Invalid("limits: at least 1 operation and 1 byte")
	}
	return nil
}

// origin returns the source, or nil if there is none.
func (o *Options) origin() origin {
	switch {
	case o.From != nil:
		return etcd{o.From}
	case o.File != nil:
		return o.File
	}
	return nil
}

// Phase is the current phase of an import.
type Phase string

// The phases, in their order.
const (
	Copying   Phase = "copying"
	Following Phase = "following"
	Verifying Phase = "verifying"
)

// Progress is the progress of an import. Revisions are the source's.
type Progress struct {
	Phase Phase
	// Keys of Total were copied or compared; Bytes is their size. While following, Keys
	// and Bytes count the changes.
	Keys, Total, Bytes int64
	// Position is the revision up to which everything is in the target. Head is the
	// last known revision of the source.
	Position, Head kv.Revision
}

// Lag returns the number of the source's revisions that are not in the target yet.
func (p Progress) Lag() int64 { return int64(max(p.Head-p.Position, 0)) }

// Summary sums up an import.
type Summary struct {
	// Source is the id of the cluster that was imported.
	Source kv.ClusterID
	// Position is the revision of the source up to which everything is in the target, 0
	// if the copy is not complete; Head is as in Progress.
	Position, Head kv.Revision
	// Keys is the number of keys read during all copies; Puts and Deletes count the
	// writes.
	Keys, Puts, Deletes int64
	// Bytes is the size of the keys and values that were put.
	Bytes  int64
	Leases int64
	// Resumed is true if an earlier import was resumed. Rounds is the number of copies
	// and comparisons.
	Resumed bool
	Rounds  int
	// Finished means that there is nothing to resume. Verified is the number of keys
	// compared at the end.
	Finished bool
	Verified int64
}

// The errors that a caller may want to distinguish.
var (
	// ErrNotEmpty is a target that holds keys with the prefix.
	ErrNotEmpty = errors.New("the target is not empty: it has keys")
	// ErrOtherSource is a target with the unfinished import of another cluster.
	ErrOtherSource = errors.New("the target has an unfinished import of another cluster")
	// ErrOvertaken means that another import of the prefix began, or that this one was abandoned.
	ErrOvertaken = errors.New(
		"another import of the same keys has started, or this one was abandoned")
	// ErrDiffers means that the imported keys differ from the source's.
	ErrDiffers = errors.New("the target differs from the source")
)
