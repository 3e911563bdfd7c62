package repair

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// restorer writes a backup to an engine.
type restorer struct {
	to     Target
	from   Backup
	result Restoration
	// holds has the shards that are placed on this node.
	holds map[kv.ShardID]bool
	// main becomes the default tenant. tenants are the others, by their IDs.
	main    *restoredTenant
	tenants []*restoredTenant
	// users are nil if there are none.
	users *auth.Tables
	// etcd is nil if the file is not etcd's.
	etcd   *etcdVersions
	engine engine.Engine
	batch  engine.Batch
	// key, stored and value are buffers.
	key, stored, value []byte
}

// restoredLease is a lease of the backup.
type restoredLease struct {
	granted int64
	// shards are the shards in which keys are attached to the lease, ascending.
	shards []kv.ShardID
}

// restoredGrantID is the grant ID of all leases from a backup. It belongs to term 1, in
// which no leader grants leases.
const restoredGrantID = 1 << 32

const readOnlyLeaseSeconds = 365 * 24 * 3600

// restoreBatchBytes is the approximate size of a batch.
const restoreBatchBytes = 1 << 20

// scanBackup reads the file for the first time: it verifies it and assigns keys and
// leases to shards.
func scanBackup(to Target, from Backup) (*restorer, error) {
	r := &restorer{to: to, from: from, holds: map[kv.ShardID]bool{}}
	r.main = r.newTenant(backup.Tenant{})
	for _, s := range r.to.Shards.ShardsOn(r.to.Node) {
		r.holds[s.ID] = true
	}
	if ofEtcd, err := etcdfile.Is(from.File); err != nil {
		return nil, err
	} else if ofEtcd {
		return r, r.scanEtcd()
	}
	r.from.Bump = max(from.Bump, 1) // the history of the backup's own revision is not in it
	sum, err := r.read(0, backup.Sink{
		Users: r.noteUsers, Key: r.main.noteKey, Lease: r.main.noteLease, Tenant: r.scanTenant,
	})
	if err == nil && r.users != nil {
		r.addOmittedTenants(sum.Revision)
		r.forgetLaterClaims(sum.Revision)
	}
	if err != nil {
		return nil, err
	}
	if err := r.chooseIdentity(sum); err != nil {
		return nil, err
	}
	err = r.placeTenants()
	r.result.Compacted = r.result.First
	return r, err
}

// close deletes temporary files.
func (r *restorer) close() {
	if r.etcd != nil {
		r.etcd.sorted.Close()
	}
}

// chooseIdentity sets the ID and the token of the new cluster.
func (r *restorer) chooseIdentity(sum backup.Summary) error {
	first := sum.Revision + r.from.Bump
	if first > FirstRevisionMax {
		return kv.Invalid("bump-revision: %d above %v leaves too few revisions, "+
			"the cluster may begin at %v at most", int64(r.from.Bump), sum.Revision,
			FirstRevisionMax)
	}
	r.result = Restoration{Summary: sum, First: first}
	r.result.Cluster, r.result.Token = r.to.Cluster(sum.Checksum, first)
	r.describeInMap(&sum)
	return nil
}

// describeInMap tells all nodes, also later ones, which history the cluster continues, and whether
// it has to raise its revisions.
func (r *restorer) describeInMap(h *backup.Summary) {
	restored := &placement.Restored{}
	if h.History != 0 && h.Owner == nil { // one tenant continues no cluster
		restored.History = kv.History{Parent: h.History, LeftAt: h.Revision}
	}
	if r.from.Raise {
		restored.Raise = &placement.Raise{Taken: h.Time}
	}
	if system := &r.to.Shards.System; *restored != (placement.Restored{}) || r.from.ReadOnly {
		// The first version is the one that nodes derive from their settings.
		system.Epoch, system.Restored, system.Format = 2, restored, feature.FormatHistories
	}
}

// read reads the whole file; half is 0 the first time, 1 the second.
func (r *restorer) read(half int64, to backup.Sink) (backup.Summary, error) {
	size, err := r.from.File.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = r.from.File.Seek(0, io.SeekStart)
	}
	if err != nil {
		return backup.Summary{}, err
	}
	to.Progress = r.progress(half, size)
	return backup.Read(r.from.Name, r.from.File, to)
}

// progress returns a function that reports the bytes done in a half of the work.
func (r *restorer) progress(half, size int64) func(done int64) {
	return func(done int64) {
		if r.from.Progress != nil {
			r.from.Progress(half*size+done, 2*size)
		}
	}
}

// noteUsers records the users and roles.
func (r *restorer) noteUsers(t *auth.Tables) error {
	r.users = t
	return nil
}

// noteKey records the shard of a key that is attached to a lease.
func (t *restoredTenant) noteKey(k *kv.KeyValue) error {
	t.bytes += int64(len(k.Key) + len(k.Value))
	if k.Lease == 0 {
		return nil
	}
	l := t.leases[k.Lease]
	if l == nil {
		l = &restoredLease{}
		t.leases[k.Lease] = l
	}
	shard := t.routes.Locate(k.Key).ID
	if n := len(l.shards); n == 0 || l.shards[n-1] != shard {
		l.shards = append(l.shards, shard) // keys and shards are in the same order
	}
	return nil
}

// noteLease records a lease.
func (t *restoredTenant) noteLease(l *kv.Lease) error {
	if t.leases[l.ID] == nil {
		t.leases[l.ID] = &restoredLease{}
	}
	t.leases[l.ID].granted = l.Granted
	return nil
}

// write writes the backup to the engine durably.
func (r *restorer) write(e engine.Engine) error {
	r.engine, r.batch = e, e.NewBatch()
	write := r.writeKeys
	if r.etcd != nil {
		write = r.writeEtcd
	}
	err := write()
	for _, t := range append(r.tenants, r.main) {
		if err == nil {
			err = r.writeLeases(t)
		}
	}
	if err == nil {
		err = r.writeUsers()
	}
	if err == nil {
		err = r.writeShards()
	}
	if err != nil {
		return errors.Join(err, r.batch.Close())
	}
	if err := r.batch.Commit(); err != nil {
		return err
	}
	if !r.to.Shards.IsFirst() { // a node without the system shard needs the map too
		return lifecycle.KeepMap(e, &r.to.Shards)
	}
	return e.Flush()
}

// writeKeys reads the file for the second time.
func (r *restorer) writeKeys() error {
	all := keyspace.VersionSpan(kv.Range{})
	in, err := r.engine.NewIngest([]engine.Span{engine.Span(all)})
	if err != nil {
		return err
	}
	sinkOf := func(section backup.Tenant) (to backup.Sink) {
		t, add := r.section(section.Section), in.Add
		if t != r.main {
			add = r.set // these keys sort before those that are ingested
		}
		if t != nil {
			to.Key = func(k *kv.KeyValue) error { return r.writeKey(add, t, k) }
		}
		return to
	}
	sum, err := r.read(1, backup.Sink{Key: sinkOf(backup.Tenant{}).Key, Tenant: sinkOf})
	if err == nil && sum.Checksum != r.result.Checksum {
		err = kv.Invalid("%s was changed while it was restored", r.from.Name)
	}
	if err != nil {
		return errors.Join(err, in.Abort())
	}
	return in.Commit()
}

func (r *restorer) writeKey(
	add func(key, value []byte) error, t *restoredTenant, k *kv.KeyValue,
) error {
	shard := t.routes.Locate(k.Key).ID
	if !r.holds[shard] {
		return nil
	}
	r.key = keyspace.VersionKey(r.key[:0], k.Key, k.ModRevision)
	r.value = keyspace.AppendVersion(r.value[:0], keyspace.Version{
		Create: k.CreateRevision, Count: k.Version, Lease: k.Lease, Value: k.Value,
	})
	r.stored = keyspace.ToTenant(r.stored[:0], t.Shard, r.key)
	if err := add(r.stored, r.value); err != nil || k.Lease == 0 {
		return err
	}
	r.key = keyspace.LeaseIndexKey(r.key[:0], shard, k.Lease, k.Key)
	return r.set(r.key, nil)
}

// writeLeases writes the leases' metadata of the system shard and the data shards.
func (r *restorer) writeLeases(t *restoredTenant) error {
	state := keyspace.AppendLeaseState(nil, keyspace.LeaseState{GrantID: restoredGrantID})
	for _, id := range slices.Sorted(maps.Keys(t.leases)) {
		l := t.leases[id]
		for _, shard := range l.shards {
			if !r.holds[shard] {
				continue
			}
			r.key = keyspace.LeaseMetaKey(r.key[:0], shard, id)
			if err := r.set(r.key, state); err != nil {
				return err
			}
		}
		if !r.holds[t.Shard] {
			continue
		}
		r.key = keyspace.LeaseRecordKey(r.key[:0], t.Shard, id)
		left := l.granted
		if r.from.ReadOnly { // nobody renews it, and its keys are to be read
			left = max(left, readOnlyLeaseSeconds)
		}
		r.value = keyspace.AppendLeaseRecord(r.value[:0], keyspace.LeaseRecord{
			GrantID: restoredGrantID, TTLSeconds: l.granted, LeftMillis: left * 1000,
			Shards: l.shards,
		})
		if err := r.set(r.key, r.value); err != nil {
			return err
		}
	}
	return nil
}

// writeUsers writes the users and roles.
func (r *restorer) writeUsers() error {
	if !r.holds[kv.SystemShard] || r.users == nil {
		return nil
	}
	users := r.users.WithOnly(func(id kv.ShardID) bool { return r.to.Shards.Shard(id) != nil })
	if r.from.WithoutUsers {
		users = &auth.Tables{Revision: users.Revision, Tenants: users.Tenants}
	}
	if users.IsEmpty() {
		return nil
	}
	data, err := json.Marshal(users)
	if err != nil {
		return err
	}
	if len(data) > kv.RecordBytesMax {
		return kv.Invalid("%s has users and roles of %d bytes, the limit is %d", r.from.Name,
			len(data), kv.RecordBytesMax)
	}
	return r.set(keyspace.RecordKey(nil, kv.RecordAuth),
		keyspace.AppendRecord(nil, kv.Record{Version: 1, Data: data}))
}

// writeShards writes the initial state of each shard.
func (r *restorer) writeShards() error {
	ofTenants := map[kv.ShardID]kv.Revision{}
	for _, t := range r.tenants {
		ofTenants[t.Shard] = t.Revision + r.from.Bump
	}
	for _, s := range r.to.Shards.ShardsOn(r.to.Node) {
		err := replica.BootstrapAt(r.batch, placement.NewDescriptor(*s),
			cmp.Or(ofTenants[s.ID], r.result.Compacted), cmp.Or(ofTenants[s.ID], r.result.First))
		if err == nil && s.ID == kv.SystemShard {
			err = placement.StoreMap(r.batch, r.to.Shards)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// set writes a pair, in batches of limited size.
func (r *restorer) set(key, value []byte) error {
	if r.batch.Size() >= restoreBatchBytes {
		if err := r.batch.Commit(); err != nil {
			return err
		}
		r.batch = r.engine.NewBatch()
	}
	return r.batch.Set(key, value)
}
