package follow

import (
	"bytes"
	"context"
	"io"
	"slices"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
)

// snapshot is a verified file in etcd's format.
type snapshot struct {
	etcdfile.Summary
	name   string
	file   io.ReadSeeker
	leases [][2]int64
	// versionBytes counts the keys and values of all versions.
	versionBytes int64
	// next is the revision of the first version after the reader's position, 0 for none.
	next kv.Revision
	// witnesses are keys that existed at the reader's position, without values: the one that was
	// last changed by then, the one that was last created, and the one with the highest version.
	witnesses [3]kv.KeyValue
}

func readSnapshot(
	ctx context.Context, name string, file io.ReadSeeker, position kv.Revision,
) (_ *snapshot, err error) {
	snap := &snapshot{name: name, file: file}
	snap.Summary, err = etcdfile.Read(name, file, etcdfile.Sink{
		Lease: func(l *kv.Lease) error {
			snap.leases = append(snap.leases, [2]int64{int64(l.ID), l.Granted})
			return nil
		},
		Version: func(v *etcdfile.Version) error {
			snap.versionBytes += int64(len(v.Key) + len(v.Value))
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
func (snap *snapshot) looksBumped() bool { return snap.next == 0 || snap.next > snap.Compacted }

// parts yields the users, the leases and the versions, in this order.
func (snap *snapshot) parts(take func(*part) error) error {
	if err := take(&part{Users: &snap.Tables, Bytes: snap.Bytes}); err != nil {
		return err
	}
	for leases := range slices.Chunk(snap.leases, batchWrites) {
		if err := take(&part{Leases: leases, Bytes: snap.Bytes}); err != nil {
			return err
		}
	}
	var b batch
	versions := 0.0
	err := snap.revisions(func(events []kv.Event) error {
		versions += float64(len(events))
		return b.add(events[0].KV.ModRevision, writesOf(events), func() error {
			p := b.cut()
			p.Done, p.Bytes = int64(versions/float64(snap.Versions)*float64(snap.Bytes)), snap.Bytes
			return take(p)
		})
	})
	if err != nil {
		return err
	}
	return take(&part{
		changes: b.changes, Through: snap.Revision, Floor: snap.Compacted,
		Done: snap.Bytes, Bytes: snap.Bytes,
	})
}

// revisions calls take with the events of each revision.
func (snap *snapshot) revisions(take func([]kv.Event) error) error {
	var events []kv.Event
	_, err := etcdfile.Read(snap.name, snap.file, etcdfile.Sink{
		Version: func(v *etcdfile.Version) (err error) {
			if len(events) > 0 && events[0].KV.ModRevision != v.ModRevision {
				err, events = take(events), events[:0]
			}
			e := kv.Event{KV: v.KeyValue, Deleted: v.Deleted}
			e.KV.Key, e.KV.Value = bytes.Clone(v.Key), bytes.Clone(v.Value)
			events = append(events, e)
			return err
		},
	})
	if err != nil || len(events) == 0 {
		return err
	}
	return take(events)
}
