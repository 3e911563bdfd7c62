package etcdfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/kv"
)

// Sink receives the contents of a snapshot. Functions may be nil. Their arguments are
// valid during the call only; an error ends the reading.
type Sink struct {
	// Lease gets the leases, by ID, before all versions. TTL is the remaining time.
	Lease func(*kv.Lease) error
	// Version gets the versions, by revision.
	Version func(*Version) error
	// Progress is called periodically with the number of bytes done, up to the size of
	// the file.
	Progress func(bytes int64)
	// AnySize omits Version.CheckSize, for a caller that stores no versions.
	AnySize bool
}

// HeadBytes is the number of bytes that Begins needs.
const HeadBytes = bolt.MagicOffset + len(bolt.Magic)

// Begins reports whether head is the start of an etcd snapshot.
func Begins(head []byte) bool {
	return len(head) >= HeadBytes && string(head[bolt.MagicOffset:HeadBytes]) == bolt.Magic
}

// Is reports whether a file looks like an etcd snapshot.
func Is(file io.ReadSeeker) (bool, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return false, err
	}
	head := make([]byte, HeadBytes)
	n, err := io.ReadFull(file, head)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil // the file is too short for a database
	}
	return Begins(head[:n]), err
}

// Read reads a whole snapshot, with name for errors, and verifies it. The sink's data
// is only valid if Read returns without an error. Memory is bounded by the largest
// value.
//
// It returns kv.ErrCorrupt if the file is damaged, truncated or not etcd's,
// kv.ErrInvalid for data that Miruvor does not support, and errors of file and the
// sink.
func Read(name string, file io.ReadSeeker, to Sink) (Summary, error) {
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return Summary{}, err
	}
	r := &reader{name: name, file: file, sink: to}
	r.summary.Bytes, r.summary.Sealed = size, size%sectorBytes == sha256.Size
	if r.bolt, err = bolt.Open(name, &randomReader{file: file}, size); err != nil {
		return Summary{}, err
	}
	for _, step := range []func() error{r.checksum, r.meta, r.users, r.leases, r.versions} {
		if err := step(); err != nil {
			return Summary{}, err
		}
	}
	r.summary.CrashesEtcd = r.bolt.HasLoneBranch()
	return r.summary, nil
}

// reader holds the state of one Read.
type reader struct {
	name string
	file io.ReadSeeker
	bolt *bolt.File
	sink Sink
	// read counts the bytes of pairs.
	read    int64
	summary Summary
}

// randomReader reads at offsets, for one goroutine.
type randomReader struct {
	file io.ReadSeeker
	at   int64
}

// ReadAt implements io.ReaderAt.
func (r *randomReader) ReadAt(p []byte, offset int64) (int, error) {
	if offset != r.at {
		if _, err := r.file.Seek(offset, io.SeekStart); err != nil {
			return 0, err
		}
	}
	n, err := io.ReadFull(r.file, p)
	r.at = offset + int64(n)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = io.EOF
	}
	return n, err
}

func (r *reader) corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", kv.ErrCorrupt, r.name, fmt.Sprintf(format, args...))
}

// progress reports the bytes read. Each is read twice: for the checksum, and for the
// contents.
func (r *reader) progress(twice int64) {
	if r.sink.Progress != nil {
		r.sink.Progress(min(twice/2, r.summary.Bytes))
	}
}

// checksum reads the whole file from its beginning, and compares its checksum if it has one.
func (r *reader) checksum() error {
	if _, err := r.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	size := r.summary.Bytes
	if r.summary.Sealed {
		size -= sha256.Size
	}
	if size%sectorBytes != 0 {
		return r.corrupt("it has %d bytes, and ends inside of its checksum or a page: it was not "+
			"copied as a whole", r.summary.Bytes)
	}
	const part = 4 << 20
	sum := sha256.New()
	for done := int64(0); done < size; done += part {
		if _, err := io.CopyN(sum, r.file, min(part, size-done)); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		r.progress(done)
	}
	sum.Sum(r.summary.Checksum[:0])
	if !r.summary.Sealed {
		return nil
	}
	var found [sha256.Size]byte
	if _, err := io.ReadFull(r.file, found[:]); err != nil {
		return fmt.Errorf("%s: %w", r.name, err)
	}
	if found != r.summary.Checksum {
		return r.corrupt("the SHA-256 at its end does not match: the file was damaged or changed")
	}
	return nil
}

// each visits the pairs of a bucket, which may be missing.
func (r *reader) each(bucket string, visit func(key, value []byte) error) (bool, error) {
	return r.bolt.Each(bucket, func(key, value []byte) error {
		r.read += int64(len(key) + len(value))
		return visit(key, value)
	})
}

// meta reads the owner and the compacted revision. A compaction in progress counts as done.
func (r *reader) meta() error {
	_, err := r.each(bucketMeta, func(key, value []byte) error {
		if string(key) == keyOwner && json.Unmarshal(value, &r.summary.Owner) != nil {
			return r.corrupt("the tenant's settings are damaged")
		}
		if name := string(key); name != keyScheduled && name != keyFinished {
			return nil
		}
		rev, _, _, ok := parseRevision(value)
		if !ok {
			return r.corrupt("the revision of the last compaction is not one")
		}
		r.summary.Compacted = max(r.summary.Compacted, rev)
		return nil
	})
	r.summary.Revision = max(r.summary.Compacted, kv.FirstRevision)
	return err
}

func (r *reader) leases() error {
	_, err := r.each(bucketLeases, func(key, value []byte) error {
		var l leasepb.Lease
		if err := proto.Unmarshal(value, &l); err != nil || len(key) != 8 || l.ID == 0 ||
			l.ID != int64(binary.BigEndian.Uint64(key)) {
			return r.corrupt("the lease %x is damaged", key)
		}
		r.summary.Leases++
		if r.sink.Lease == nil {
			return nil
		}
		granted := min(max(l.TTL, kv.LeaseTTLMin), kv.LeaseTTLMax)
		left := granted
		if l.RemainingTTL > 0 {
			left = min(l.RemainingTTL, granted)
		}
		return r.sink.Lease(&kv.Lease{ID: kv.LeaseID(l.ID), Granted: granted, TTL: left})
	})
	return err
}

// versionsPerReport is the number of versions between progress reports.
const versionsPerReport = 1 << 12

func (r *reader) versions() error {
	var stored mvccpb.KeyValue
	found, err := r.each(bucketKeys, func(key, value []byte) error {
		rev, place, deleted, ok := parseRevision(key)
		if !ok {
			return r.corrupt("%x is not a revision", key)
		}
		r.summary.Revision = max(r.summary.Revision, rev)
		proto.Reset(&stored)
		if err := proto.Unmarshal(value, &stored); err != nil {
			return r.corrupt("the version at %v is damaged", rev)
		}
		if len(stored.Key) == 0 {
			return nil // etcdutl snapshot restore --bump-revision writes these to skip revisions
		}
		v := Version{Place: place, Deleted: deleted}
		v.Key, v.ModRevision = stored.Key, rev
		if !deleted {
			v.CreateRevision, v.Version = kv.Revision(stored.CreateRevision), stored.Version
			v.Lease, v.Value = kv.LeaseID(stored.Lease), stored.Value
			if kv.Revision(stored.ModRevision) != rev || v.CreateRevision > rev ||
				v.CreateRevision < kv.FirstRevision || v.Version < 1 {
				return r.corrupt("the revisions of %.100q at %v contradict each other", v.Key, rev)
			}
		}
		if err := v.CheckSize(); err != nil && !r.sink.AnySize {
			return fmt.Errorf("%s has %w, and take another snapshot", r.name, err)
		}
		if r.summary.Versions++; r.summary.Versions%versionsPerReport == 0 {
			r.progress(r.summary.Bytes + r.read)
		}
		if r.sink.Version == nil {
			return nil
		}
		return r.sink.Version(&v)
	})
	if err == nil && !found {
		err = r.corrupt("it is a bbolt database, but not of etcd: it has no bucket %q", bucketKeys)
	}
	if err == nil {
		r.progress(2 * r.summary.Bytes)
	}
	return err
}

// SizeError is a kv.ErrInvalid about a version that no request could read, and no backup hold.
type SizeError struct {
	Key        []byte
	Revision   kv.Revision
	Deleted    bool
	valueBytes int
}

func (e *SizeError) Error() string {
	return fmt.Sprintf("a key of %d bytes with a value of %d at revision %d: %.100q. The limits "+
		"are %d and %d. Delete or shorten it in etcd, then compact at a later revision", len(e.Key),
		e.valueBytes, int64(e.Revision), e.Key, kv.DefaultLimits.KeyBytesMax, kv.ValueBytesMax)
}

func (*SizeError) Unwrap() error { return kv.ErrInvalid }

// CheckSize returns nil or a *SizeError, which owns its key.
func (v *Version) CheckSize() error {
	if len(v.Key) <= kv.DefaultLimits.KeyBytesMax && len(v.Value) <= kv.ValueBytesMax {
		return nil
	}
	return &SizeError{bytes.Clone(v.Key), v.ModRevision, v.Deleted, len(v.Value)}
}
