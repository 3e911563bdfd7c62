// Package aside saves a replica that differs from the majority, before it is rebuilt. It may have
// the only copy of some writes. Each file is JSON Lines in gzip: see docs/guide/compare.md.
//
// Invariants:
//
//  1. A file gets its name only once it is whole and durable.
//  2. Only an operator deletes a file. At a limit, Save fails instead.
package aside

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

const (
	// Folder is in the data directory. The dot keeps the start from taking it for foreign.
	Folder = ".replicas"
	suffix = ".jsonl.gz"
	// unfinished is the file that is being written. The next Save replaces what a crash leaves.
	unfinished = "unfinished"
	// filesMax is the limit for one shard. It also ends the rebuilds on a machine that keeps
	// changing data.
	filesMax   = 3
	chunkBytes = 1 << 20
)

var errNoRoom = errors.New("the disk has no room for it")

// List returns the names of the files.
func List(d *datadir.Dir) []string {
	names, _ := d.FS.List(d.Join(Folder)) // usually there is no folder
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, suffix) })
}

// Status says what a node has set aside.
func Status(d *datadir.Dir) (s kv.SetAside) {
	if s.Replicas = len(List(d)); s.Replicas > 0 {
		s.Folder = d.Join(Folder)
	}
	if all := Directories(d); len(all) > 0 {
		s.Directory = all[len(all)-1]
	}
	return s
}

// Save writes the file of a replica, unless it exists. Only one call may run at a time.
func Save(ctx context.Context, d *datadir.Dir, job *replica.AsideJob) (path string, _ error) {
	folder, prefix := d.Join(Folder), fmt.Sprintf("shard-%d-", uint32(job.Shard))
	name := fmt.Sprintf("%sreplica-%d-%v%s", prefix, uint64(job.Replica), d.Desc.Cluster, suffix)
	path = d.FS.PathJoin(folder, name)
	earlier := slices.DeleteFunc(List(d), func(n string) bool {
		return !strings.HasPrefix(n, prefix)
	})
	switch {
	case slices.Contains(earlier, name):
	case len(earlier) >= filesMax:
		return "", fmt.Errorf("%s has %d files of this shard already", folder, filesMax)
	default:
		temporary := d.FS.PathJoin(folder, unfinished)
		err := write(ctx, d, temporary, job)
		if err == nil {
			err = d.FS.Rename(temporary, path)
		}
		if err != nil {
			_ = d.FS.Remove(temporary) // it may not exist
			return "", err
		}
	}
	return path, errors.Join(d.Sync(folder), d.Sync(d.Path))
}

func write(ctx context.Context, d *datadir.Dir, path string, job *replica.AsideJob) error {
	if err := d.FS.MkdirAll(d.Join(Folder), 0o700); err != nil {
		return err
	}
	f, err := d.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	chunks := bufio.NewWriterSize(carefulWriter{f, d}, chunkBytes)
	w, _ := gzip.NewWriterLevel(chunks, gzip.BestSpeed) // the level is valid
	_, err = fmt.Fprintf(w, `{"shard":%d,"index":%d,"revision":%d}`+"\n", uint32(job.Shard),
		job.Applied.Index, int64(job.Applied.Revision))
	for _, span := range keyspace.Spans(job.Shard, job.Keys) {
		if err == nil {
			err = writeSpan(ctx, w, job, span)
		}
	}
	if err == nil {
		err = errors.Join(w.Close(), chunks.Flush())
	}
	return errors.Join(err, f.Close())
}

// carefulWriter stops well before the node would refuse writes for lack of space. It syncs each
// chunk, since one long sync would delay those of the log.
type carefulWriter struct {
	file vfs.File
	dir  *datadir.Dir
}

func (w carefulWriter) Write(p []byte) (int, error) {
	if free, reserve := w.dir.Room(Folder); reserve > 0 && free-int64(len(p)) < 2*reserve {
		return 0, errNoRoom
	}
	n, err := w.file.Write(p)
	return n, errors.Join(err, w.file.Sync())
}

func writeSpan(ctx context.Context, w io.Writer, job *replica.AsideJob, span keyspace.Span) error {
	it, err := job.View.NewIter(span.Start, span.End)
	if err != nil {
		return err
	}
	var line []byte
	for on := it.First(); on && err == nil && ctx.Err() == nil; on = it.Next() {
		line = append(appendPair(line[:0], job.Shard, it.Key(), it.Value()), '\n')
		_, err = w.Write(line)
	}
	return errors.Join(err, ctx.Err(), it.Error(), it.Close())
}

// appendPair appends a version as the HTTP API shows it, and any other pair as it is stored.
func appendPair(line []byte, shard kv.ShardID, stored, value []byte) []byte {
	if keyspace.Space(stored[0]) == keyspace.SpaceVersion {
		own := stored
		if shard.IsTenant() {
			own = keyspace.FromTenant(nil, stored)
		}
		key, rev, badKey := keyspace.ParseVersionKey(own)
		if v, err := keyspace.ParseVersion(value); err == nil && badKey == nil {
			return kvjson.AppendKeyValue(line, &kv.KeyValue{
				Key: key, Value: v.Value, CreateRevision: v.Create, ModRevision: rev,
				Version: v.Count, Lease: v.Lease,
			}, v.Tombstone)
		}
	}
	line = fmt.Appendf(line, `{"record":"%x",`, stored)
	return append(kvjson.AppendField(line, "data", value), '}')
}
