package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
)

// oversized is a version of the source that no cluster can store. Each watch and snapshot would
// bring it again, until a compaction removes it.
type oversized struct {
	version *etcdfile.SizeError
	cluster kv.ClusterID
	// floor is the oldest revision at which the source had it, at seenAt.
	floor  kv.Revision
	seenAt time.Time
}

func (o *oversized) Error() string { return fmt.Sprintf("the source has %v", o.version) }

// checkSizes returns an *etcdfile.SizeError.
func checkSizes(events []kv.Event) error {
	for _, e := range events {
		v := etcdfile.Version{KeyValue: e.KV, Deleted: e.Deleted}
		if err := v.CheckSize(); err != nil {
			return err
		}
	}
	return nil
}

// noteOversized remembers the error of a session if it is about such a version, and returns it.
func (d *driver) noteOversized(err error, head Head) error {
	v, ok := errors.AsType[*etcdfile.SizeError](err)
	if !ok {
		return err
	}
	d.oversized = &oversized{v, head.Cluster, v.Revision, d.cfg.Runtime.Now()}
	return d.oversized
}

// checkOversized returns that error again while the source has the version. It looks up the key
// only after a compaction, and now and then for a restore.
func (s *session) checkOversized(ctx context.Context, head Head) error {
	o := s.oversized
	if o == nil || o.cluster != head.Cluster || head.Revision < o.floor {
		s.oversized = nil
		return nil
	}
	floor, err := s.link.oldestIn(ctx, o.floor, head.Revision)
	switch {
	case err != nil:
		return err
	case floor == o.floor && (o.version.Deleted || s.since(o.seenAt) < tooLargePause):
		return o
	}
	found, err := s.link.Range(ctx,
		kv.RangeRequest{Range: kv.PointRange(o.version.Key), Revision: floor, KeysOnly: true})
	switch {
	case kv.IsTemporary(err):
		return err
	case len(found.KVs) == 0 || found.KVs[0].ModRevision != o.version.Revision:
		s.oversized = nil // also if the source refuses so long a key by now
		return nil
	}
	o.floor, o.seenAt = floor, s.cfg.Runtime.Now()
	return o
}
