package etcdfile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// Options configure Write.
type Options struct {
	// Temp is the directory of a temporary file, which takes as much space as the keys at
	// one revision.
	Temp string
	// HasRoom, if not nil, is called periodically. An error aborts the snapshot.
	HasRoom func() error
	// Owner is set if the store is a tenant.
	Owner *auth.TenantSettings
	// PageBytes is about how much is read at once, 0 for 4 MiB.
	PageBytes int
	// StopWrites, if not nil, returns once the store takes no more writes, so that the snapshot
	// has the last one. Write calls it as late as it can, and again in each further attempt.
	StopWrites func() error
}

const defaultPageBytes = 4 << 20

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
// everything had just been compacted. Leases have no revision; the snapshot has those
// at the end, as in package backup.
//
// It returns errors of the store, the file and opts.HasRoom. After an error, the file
// is not a valid snapshot.
func Write(
	ctx context.Context, store kv.Store, tables *auth.Tables, file *os.File, opts Options,
) (Summary, error) {
	opts.PageBytes = cmp.Or(opts.PageBytes, defaultPageBytes)
	for attempt := 1; ; attempt++ {
		w := newWriter(file, opts)
		w.store, w.summary.Tables = store, *tables
		err := w.run(ctx, attempt < attempts)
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
	store   kv.Store
	opts    Options
	out     *bolt.Writer
	summary Summary
	// leased are the leases that keys are attached to, now or in the past.
	leased map[kv.LeaseID]bool
	// key and value are buffers.
	key, value []byte
	message    mvccpb.KeyValue
	// unchecked counts the bytes written since the last call of HasRoom.
	unchecked int
}

func newWriter(file *os.File, opts Options) *writer {
	return &writer{opts: opts, out: bolt.NewWriter(file), leased: map[kv.LeaseID]bool{}}
}

// checkBytes is the number of bytes between calls of HasRoom.
const checkBytes = 4 << 20

func (w *writer) run(ctx context.Context, history bool) error {
	if err := w.room(); err != nil {
		return err
	}
	if err := w.out.Begin(bucketKeys); err != nil {
		return err
	}
	write := w.newest
	if history {
		write = w.history
	}
	if err := write(ctx); err != nil {
		return err
	}
	b := &bucketWriter{to: w.out}
	b.begin(bucketLeases)
	err := backup.EachLease(ctx, w.store, w.leased, func(l *kv.Lease) error {
		w.addLease(b, l)
		return b.err
	})
	if err != nil {
		return err
	}
	return w.finish(b)
}

func (w *writer) addLease(b *bucketWriter, l *kv.Lease) {
	w.summary.Leases++
	b.addMessage(binary.BigEndian.AppendUint64(nil, uint64(l.ID)), &leasepb.Lease{
		ID: int64(l.ID), TTL: l.Granted,
	})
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

// newest writes the keys as of now. Deletions of that revision are not in it, so it counts
// as compacted.
func (w *writer) newest(ctx context.Context) error {
	if w.opts.StopWrites != nil {
		if err := w.opts.StopWrites(); err != nil {
			return err
		}
	}
	at, err := w.keys(ctx, 0)
	w.summary.Compacted = at + 1
	w.summary.Revision = at + 1
	return err
}

// keys writes the keys as of a revision, 0 for the current one, which it returns. The
// changes of the given one itself are left out.
func (w *writer) keys(ctx context.Context, before kv.Revision) (at kv.Revision, err error) {
	sorter := filesort.New(w.opts.Temp)
	defer sorter.Close()
	at = before
	for start, more := []byte(nil), true; more; {
		var page kv.RangeResponse
		err := backup.Persist(ctx, func() (err error) {
			page, err = w.store.Range(ctx, kv.RangeRequest{
				Range: kv.Range{Start: start}, Revision: at, BytesMax: w.opts.PageBytes,
				Hold: before == 0, // the last attempt
			})
			return err
		})
		if err == nil {
			err = w.room()
		}
		if err != nil {
			return 0, err
		}
		if at == 0 {
			at = page.Revision
		}
		for i := range page.KVs {
			k := &page.KVs[i]
			if k.ModRevision == before {
				continue
			}
			if err := w.sort(sorter, k); err != nil {
				return 0, err
			}
		}
		if more = page.More && len(page.KVs) > 0; more {
			start = append(slices.Clone(page.KVs[len(page.KVs)-1].Key), 0)
		}
	}
	return at, w.addSorted(sorter)
}

// sort adds a key to a sorter that orders keys by their revisions.
func (w *writer) sort(sorter *filesort.Sorter, k *kv.KeyValue) error {
	w.key = append(binary.BigEndian.AppendUint64(w.key[:0], uint64(k.ModRevision)), k.Key...)
	return sorter.Add(w.key, w.encode(k))
}

func (w *writer) addSorted(sorter *filesort.Sorter) error {
	var last kv.Revision
	var place uint32
	return sorter.Each(func(key, value []byte) error {
		rev := kv.Revision(binary.BigEndian.Uint64(key))
		if place++; rev != last {
			last, place = rev, 0
		}
		return w.add(rev, place, false, value)
	})
}

// encode returns a version in etcd's encoding. The result is valid until the next call.
func (w *writer) encode(k *kv.KeyValue) []byte {
	proto.Reset(&w.message)
	w.message.Key, w.message.Value = k.Key, k.Value
	w.message.CreateRevision, w.message.Version = int64(k.CreateRevision), k.Version
	w.message.ModRevision, w.message.Lease = int64(k.ModRevision), int64(k.Lease)
	if k.Lease != 0 {
		w.leased[k.Lease] = true
	}
	w.value, _ = proto.MarshalOptions{}.MarshalAppend(w.value[:0], &w.message) // it has no strings
	return w.value
}

func (w *writer) add(rev kv.Revision, place uint32, deleted bool, value []byte) error {
	w.summary.Versions++
	if w.unchecked += len(value); w.unchecked > checkBytes {
		w.unchecked = 0
		if err := w.room(); err != nil {
			return err
		}
	}
	w.key = appendRevision(w.key[:0], rev, place, deleted)
	return w.out.Add(w.key, value)
}

func (w *writer) room() error {
	if w.opts.HasRoom == nil {
		return nil
	}
	return w.opts.HasRoom()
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
