package etcdfile

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// Options configure Write.
type Options struct {
	// Temp takes a file as large as the keys at one revision. Its HasRoom is also called while the
	// snapshot grows.
	Temp versions.Temp
	// Retry repeats the requests that fail for the moment.
	Retry versions.Retry
	// Owner is set if the store is a tenant.
	Owner *auth.TenantSettings
	// PageBytes is about how much is read at once, 0 for 4 MiB.
	PageBytes int
	// StopWrites, if not nil, returns once the store takes no more writes, so that the snapshot
	// has the last one. Write calls it as late as it can, and again in each further attempt.
	StopWrites func() error
}

// storageVersion is written into the file. etcd 3.5 ignores it, and later ones upgrade.
const storageVersion = "3.6.0"

// attempts limits Write's tries when compactions overtake it. The last try omits the history.
const attempts = 3

// Write writes a snapshot of store to file, which must be empty: the keys at one
// revision, and their history since the last compaction, while clients continue to
// write. Memory is bounded by a page, the buffer for sorting, and the IDs of the
// leases.
//
// If compactions keep overtaking it, the snapshot has no history, as if
// everything had just been compacted. Its history also begins after a revision that is too long for
// a watch. Leases have no revision; the snapshot has those at the end, as in package backup.
//
// It returns errors of the store, the file and opts.Temp. After an error, the file
// is not a valid snapshot.
func Write(
	ctx context.Context, store kv.Store, tables *auth.Tables, file *os.File, opts Options,
) (Summary, error) {
	for attempt, floor := 1, kv.Revision(0); ; attempt++ {
		w := &writer{opts: opts, out: bolt.NewWriter(file), summary: Summary{Tables: *tables}}
		w.floor = floor
		err := w.run(ctx, store, attempt < attempts)
		if long, ok := errors.AsType[kv.LongRevisionError](err); ok {
			attempt, floor = attempt-1, long.Revision+1
		}
		if err == nil {
			err = w.seal(file)
		}
		if attempt < attempts && errors.Is(err, kv.ErrCompacted) && ctx.Err() == nil {
			if err = file.Truncate(0); err == nil {
				continue
			}
		}
		if err != nil {
			return Summary{}, fmt.Errorf("snapshot: %w", err)
		}
		return w.summary, nil
	}
}

// writer is a snapshot that is being written.
type writer struct {
	opts    Options
	out     *bolt.Writer
	summary Summary
	// floor is where its history begins at the earliest.
	floor kv.Revision
	// last is the revision of the last version.
	last kv.Revision
	// key and value are buffers.
	key, value []byte
	message    mvccpb.KeyValue
	// unchecked counts the bytes written since the last call of HasRoom.
	unchecked int
}

// checkBytes is the number of bytes between calls of HasRoom.
const checkBytes = 4 << 20

func (w *writer) run(ctx context.Context, store kv.Store, history bool) error {
	if err := w.opts.Temp.Check(); err != nil {
		return err
	}
	from, err := w.open(ctx, store, history)
	if err != nil {
		return err
	}
	defer from.Close()
	if err := w.versions(ctx, from, history); err != nil {
		return err
	}
	b := &bucketWriter{to: w.out}
	b.begin(bucketLeases)
	err = from.Leases(ctx, func(l *kv.Lease) error {
		w.summary.Leases++
		b.addMessage(binary.BigEndian.AppendUint64(nil, uint64(l.ID)), &leasepb.Lease{
			ID: int64(l.ID), TTL: l.Granted,
		})
		return b.err
	})
	if err != nil {
		return err
	}
	return w.finish(b)
}

// open returns the store as a source. One without history can't catch up, so the writes stop first,
// and its reads hold their revision against compactions.
func (w *writer) open(ctx context.Context, store kv.Store, history bool) (*versions.Store, error) {
	opts := versions.Options{
		Request: kv.RangeRequest{BytesMax: w.opts.PageBytes, Hold: !history},
		Retry:   w.opts.Retry, Temp: w.opts.Temp, Floor: w.floor,
	}
	if history {
		return versions.OpenHistory(ctx, store, opts, 0)
	}
	if w.opts.StopWrites != nil {
		if err := w.opts.StopWrites(); err != nil {
			return nil, err
		}
	}
	return versions.Open(ctx, store, opts)
}

// versions writes the bucket of all versions.
func (w *writer) versions(ctx context.Context, from *versions.Store, history bool) error {
	err := w.out.Begin(bucketKeys)
	if err == nil {
		err = from.ByRevision(ctx, w.addRevision)
	}
	if err == nil && history && w.opts.StopWrites != nil {
		if err = w.opts.StopWrites(); err == nil {
			err = from.CatchUp(ctx, w.addRevision)
		}
	}
	w.summary.Revision, w.summary.Compacted = from.Head().Last(), from.Head().Floor
	if err == nil && w.summary.Revision > max(w.last, w.summary.Compacted) {
		// Some revisions have no changes. An empty value under the last one keeps it from
		// being used again, as after etcdutl snapshot restore --bump-revision.
		return w.add(w.summary.Revision, 0, false, nil)
	}
	return err
}

// addRevision writes the versions of one revision.
func (w *writer) addRevision(events []kv.Event) error {
	w.last = events[0].KV.ModRevision
	for place, e := range events {
		if e.Deleted {
			e.KV = kv.KeyValue{Key: e.KV.Key} // as etcd stores it
		}
		if err := w.add(w.last, uint32(place), e.Deleted, w.encode(&e.KV)); err != nil {
			return err
		}
	}
	return nil
}

// finish writes the buckets after the leases.
func (w *writer) finish(b *bucketWriter) error {
	b.begin(bucketMeta)
	b.add([]byte(keyIndex), binary.BigEndian.AppendUint64(nil, 1))
	if rev := w.summary.Compacted; rev > 0 {
		b.add([]byte(keyFinished), appendRevision(nil, rev, 0, false))
		b.add([]byte(keyScheduled), appendRevision(nil, rev, 0, false))
	}
	b.add([]byte(keyStorageVersion), []byte(storageVersion))
	if w.summary.Owner = w.opts.Owner; w.opts.Owner != nil {
		owner, _ := json.Marshal(w.opts.Owner) // it has no type that can fail
		b.add([]byte(keyOwner), owner)
	}
	b.add([]byte(keyTerm), binary.BigEndian.AppendUint64(nil, 1))
	for _, empty := range []string{bucketAlarms, bucketCluster, bucketMembers, bucketRemoved} {
		b.begin(empty)
	}
	if b.err != nil {
		return b.err
	}
	if err := writeUsers(w.out, &w.summary.Tables); err != nil {
		return err
	}
	return w.out.Close()
}

// encode returns a version in etcd's encoding. The result is valid until the next call.
func (w *writer) encode(k *kv.KeyValue) []byte {
	proto.Reset(&w.message)
	w.message.Key, w.message.Value = k.Key, k.Value
	w.message.CreateRevision, w.message.Version = int64(k.CreateRevision), k.Version
	w.message.ModRevision, w.message.Lease = int64(k.ModRevision), int64(k.Lease)
	w.value, _ = proto.MarshalOptions{}.MarshalAppend(w.value[:0], &w.message) // it has no strings
	return w.value
}

func (w *writer) add(rev kv.Revision, place uint32, deleted bool, value []byte) error {
	w.summary.Versions++
	if w.unchecked += len(value); w.unchecked > checkBytes {
		w.unchecked = 0
		if err := w.opts.Temp.Check(); err != nil {
			return err
		}
	}
	w.key = appendRevision(w.key[:0], rev, place, deleted)
	return w.out.Add(w.key, value)
}

// seal appends the checksum.
func (w *writer) seal(file *os.File) error {
	size := w.out.Bytes()
	sum := sha256.New()
	if _, err := io.Copy(sum, io.NewSectionReader(file, 0, size)); err != nil {
		return err
	}
	sum.Sum(w.summary.Checksum[:0])
	w.summary.Sealed, w.summary.Bytes = true, size+sha256.Size
	_, err := file.WriteAt(w.summary.Checksum[:], size)
	return err
}
