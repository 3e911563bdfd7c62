package etcdfile

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
	"github.com/miruvor/miruvor/internal/versions"
)

// File is a verified snapshot, as a versions.Source.
type File struct {
	Summary Summary
	name    string
	file    io.ReadSeeker
	temp    versions.Temp
	// bytes counts the keys and values of all versions.
	bytes  int64
	leases []kv.Lease
	// newest has the keys in their order, from the first call of Keys on.
	newest *versions.Table
	// upload is set if file is a temporary copy of a stream.
	upload *os.File
}

// Open verifies a whole snapshot, and passes it to the Version and Progress of a sink. It returns
// the errors of Read. The file must stay open as long as the result is used.
func Open(name string, file io.ReadSeeker, temp versions.Temp, to Sink) (_ *File, err error) {
	f := &File{name: name, file: file, temp: temp}
	f.Summary, err = Read(name, file, Sink{
		Progress: to.Progress,
		Lease: func(l *kv.Lease) error {
			f.leases = append(f.leases, *l)
			return nil
		},
		Version: func(v *Version) error {
			f.bytes += int64(len(v.Key) + len(v.Value))
			if to.Version == nil {
				return nil
			}
			return to.Version(v)
		},
	})
	return f, err
}

// Head implements versions.Source.
func (f *File) Head() versions.Head {
	return versions.Head{Revision: f.Summary.Revision, Floor: f.Summary.Compacted, Bytes: f.bytes}
}

// Keys implements versions.Source. The file has its versions by revision, so the first call sorts
// them into a temporary file.
func (f *File) Keys(
	ctx context.Context, keys kv.Range, visit func([]kv.KeyValue) error,
) (err error) {
	if f.newest == nil {
		if f.newest, err = versions.Newest(ctx, f, f.temp); err != nil {
			return err
		}
	}
	return f.newest.Keys(ctx, keys, visit)
}

// ByRevision implements versions.Source. etcd removes compacted versions in the background, so a
// key may have several before the floor.
func (f *File) ByRevision(ctx context.Context, visit func([]kv.Event) error) error {
	revisions := versions.Grouper{Visit: visit}
	_, err := Read(f.name, f.file, Sink{Version: func(v *Version) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return revisions.Add(kv.Event{KV: v.KeyValue, Deleted: v.Deleted})
	}})
	if err != nil {
		return err
	}
	return revisions.Flush()
}

// Leases implements versions.Source.
func (f *File) Leases(_ context.Context, visit func(*kv.Lease) error) error {
	for _, l := range f.leases {
		if err := visit(&l); err != nil {
			return err
		}
	}
	return nil
}

// Close implements versions.Source.
func (f *File) Close() {
	if f.newest != nil {
		f.newest.Close()
	}
	if f.upload != nil {
		filesort.Discard(f.upload)
	}
}

// Input is a file that a user has given: a snapshot of etcd, or a backup.
type Input struct {
	// Name is for errors.
	Name string
	// Stream has the bytes. File, unless nil, has the same ones, and spares a snapshot its copy.
	Stream io.Reader
	File   io.ReadSeeker
	Temp   versions.Temp
	// Tenant chooses among the tenants of a backup, as in backup.Load.
	Tenant func(*auth.Tables) (string, error)
	// Sink is passed to Open. A backup uses only its Progress.
	Sink Sink
}

// Loaded has the keys of one tenant from a verified file. The caller closes it.
type Loaded struct {
	versions.Source
	// Header is zero for a snapshot. Owner is nil if the file does not say whose keys it has.
	Header   backup.Header
	Owner    *auth.TenantSettings
	Checksum [sha256.Size]byte
}

// streamBufferBytes is the size of the reads from Input.Stream.
const streamBufferBytes = 256 << 10

// Load verifies a whole file of either format. It returns the errors of Read and of backup.Load.
func Load(in Input) (Loaded, error) {
	stream := bufio.NewReaderSize(in.Stream, streamBufferBytes)
	head, err := stream.Peek(HeadBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return Loaded{}, err
	}
	if !Begins(head) {
		table, sum, err := backup.Load(in.Name, stream, in.Temp, in.Tenant, in.Sink.Progress)
		return Loaded{table, sum.Header, sum.Owner, sum.Checksum}, err
	}
	var upload *os.File
	if in.File == nil { // a snapshot is a tree, which can't be read in the order of its bytes
		if upload, err = filesort.Temporary(in.Temp.Dir); err != nil {
			return Loaded{}, err
		}
		in.File = upload
		if _, err = io.Copy(upload, stream); err != nil {
			filesort.Discard(upload)
			return Loaded{}, err
		}
	}
	f, err := Open(in.Name, in.File, in.Temp, in.Sink)
	f.upload = upload
	if err != nil {
		f.Close()
		return Loaded{}, err
	}
	return Loaded{Source: f, Owner: f.Summary.Owner, Checksum: f.Summary.Checksum}, nil
}
