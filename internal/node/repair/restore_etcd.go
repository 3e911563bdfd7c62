package repair

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// etcdVersions has the versions of an etcd snapshot. The snapshot has them by revision;
// sorted orders them by key, the newest version of a key first:
//
//	key of the version in the engine | complement of its place, BE32 -> version
type etcdVersions struct {
	sorted *filesort.Sorter
	// count is the number of versions, read the number processed so far.
	count, read int64
	// last is the engine key of the previous version. settled is true if its revision
	// was at or below the compacted one: all older versions of its key are compacted.
	last    []byte
	settled bool
}

const placeBytes = 4

// scanEtcd reads the file, verifies it, and sorts the versions.
func (r *restorer) scanEtcd() error {
	r.etcd = &etcdVersions{sorted: filesort.New(r.from.Temp)}
	size, err := r.from.File.Seek(0, 2)
	if err != nil {
		return err
	}
	sum, err := etcdfile.Read(r.from.Name, r.from.File, etcdfile.Sink{
		Lease: r.main.noteLease, Version: r.sortVersion, Progress: r.progress(0, size),
	})
	if err == nil {
		err = r.chooseIdentity(backup.Summary{
			Header: backup.Header{Revision: sum.Revision},
			Leases: sum.Leases, Bytes: sum.Bytes, Checksum: sum.Checksum,
			Users: len(sum.Tables.Users), AuthEnabled: sum.Tables.Enabled, Owner: sum.Owner,
		})
	}
	if err != nil {
		r.close()
		return err
	}
	r.etcd.count, r.users = sum.Versions, &sum.Tables
	r.result.Compacted = sum.Compacted
	if r.from.Bump > 0 {
		r.result.Compacted = r.result.First
	}
	return nil
}

func (r *restorer) sortVersion(v *etcdfile.Version) error {
	r.key = keyspace.VersionKey(r.key[:0], v.Key, v.ModRevision)
	r.key = binary.BigEndian.AppendUint32(r.key, ^v.Place)
	r.value = keyspace.AppendVersion(r.value[:0], keyspace.Version{
		Tombstone: v.Deleted, Create: v.CreateRevision, Count: v.Version, Lease: v.Lease,
		Value: v.Value,
	})
	return r.etcd.sorted.Add(r.key, r.value)
}

// writeEtcd writes the versions and their history.
func (r *restorer) writeEtcd() error {
	all := keyspace.VersionSpan(kv.Range{})
	in, err := r.engine.NewIngest([]engine.Span{engine.Span(all)})
	if err != nil {
		return err
	}
	progress, size := r.progress(1, r.result.Bytes), r.result.Bytes
	err = r.etcd.sorted.Each(func(key, value []byte) error {
		if r.etcd.read%versionsAtOnce == 0 {
			progress(int64(float64(size) * float64(r.etcd.read) / float64(r.etcd.count)))
			if r.from.Stopped != nil {
				if err := r.from.Stopped(); err != nil {
					return err
				}
			}
		}
		r.etcd.read++
		return r.writeEtcdVersion(in, key, value)
	})
	if err != nil {
		return errors.Join(err, in.Abort())
	}
	progress(size)
	return in.Commit()
}

const versionsAtOnce = 1 << 12

// writeEtcdVersion writes a version unless it is compacted.
func (r *restorer) writeEtcdVersion(in engine.Ingest, sorted, value []byte) error {
	cut := len(sorted) - placeBytes
	key, place := sorted[:cut], ^binary.BigEndian.Uint32(sorted[cut:])
	if bytes.Equal(key, r.etcd.last) {
		return nil // of two changes of a key in one transaction, only the last can be seen
	}
	prefix, rev, err := keyspace.SplitVersionKey(key)
	if err != nil {
		return err
	}
	newest := !bytes.HasPrefix(r.etcd.last, prefix)
	r.etcd.last = append(r.etcd.last[:0], key...)
	if r.etcd.settled && !newest {
		return nil
	}
	version, err := keyspace.ParseVersion(value)
	if err != nil {
		return fmt.Errorf("%s: %w", r.from.Name, err)
	}
	r.etcd.settled = rev <= r.result.Compacted
	if version.Tombstone && rev < r.result.Compacted {
		return nil
	}
	user, err := keyspace.UserKey(prefix)
	if err != nil {
		return err
	}
	shard := r.to.Shards.Locate(user).ID
	if newest && !version.Tombstone {
		r.result.Keys++
		if value, err = r.attach(shard, user, version, value); err != nil {
			return err
		}
	}
	if !r.holds[shard] {
		return nil
	}
	if err := in.Add(key, value); err != nil || rev < r.result.Compacted {
		return err
	}
	return r.set(keyspace.HistoryKey(nil, shard, rev, place), user)
}

// attach attaches a key to the lease of its newest version, and returns the version. If
// the lease does not exist, the version gets none: etcd would not delete the key
// either.
func (r *restorer) attach(
	shard kv.ShardID, key []byte, version keyspace.Version, value []byte,
) ([]byte, error) {
	if version.Lease == 0 {
		return value, nil
	}
	l := r.main.leases[version.Lease]
	if l == nil {
		version.Lease = 0
		return keyspace.AppendVersion(nil, version), nil
	}
	if n := len(l.shards); n == 0 || l.shards[n-1] != shard {
		l.shards = append(l.shards, shard) // keys and shards are in the same order
	}
	if !r.holds[shard] {
		return value, nil
	}
	return value, r.set(keyspace.LeaseIndexKey(nil, shard, version.Lease, key), nil)
}
