package follow

import (
	"bytes"
	"context"
	"io"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// snapshot is a verified snapshot of the source, with what tells whether it continues the keys of
// this standby.
type snapshot struct {
	*etcdfile.File
	// next is the revision of the first version after the reader's position, 0 for none.
	next kv.Revision
	// witnesses are keys that existed at the reader's position, without values: the one that was
	// last changed by then, the one that was last created, and the one with the highest version.
	witnesses [3]kv.KeyValue
}

// readSnapshot verifies a snapshot for a standby that has replayed all up to position.
func readSnapshot(
	ctx context.Context, file io.ReadSeeker, position kv.Revision,
) (_ *snapshot, err error) {
	snap := &snapshot{}
	snap.File, err = etcdfile.Open(snapshotName, file, versions.Temp{}, etcdfile.Sink{
		Version: func(v *etcdfile.Version) error {
			if snap.next == 0 && v.ModRevision > position {
				snap.next = v.ModRevision
			}
			snap.noteWitness(v, position)
			return ctx.Err()
		},
	})
	return snap, err
}

func (snap *snapshot) noteWitness(v *etcdfile.Version, position kv.Revision) {
	w := &snap.witnesses
	for i, isBetter := range [len(w)]bool{
		w[0].ModRevision < v.ModRevision && v.ModRevision <= position,
		w[1].CreateRevision < v.CreateRevision,
		w[2].Version < v.Version && v.ModRevision > position,
	} {
		switch {
		case v.Deleted: // etcd removes compacted versions in the background
			if v.ModRevision <= position && bytes.Equal(v.Key, w[i].Key) {
				w[i] = kv.KeyValue{}
			}
		case isBetter && v.CreateRevision <= position:
			w[i] = kv.KeyValue{
				Key: append(w[i].Key[:0], v.Key...), CreateRevision: v.CreateRevision,
				ModRevision: v.ModRevision, Version: v.Version,
			}
		}
	}
}

// looksBumped reports whether no write is left from between the reader's position and the
// compaction, as after a restore with a raised revision.
func (snap *snapshot) looksBumped() bool { return snap.next == 0 || snap.next > snap.Head().Floor }
