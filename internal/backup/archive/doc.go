// Package archive keeps backups in a folder or in a bucket of an S3 store, and makes a new
// one whenever it is due.
//
// It owns the naming, atomic creation and retention of backups. Package backup owns their
// contents.
//
//	             ┌── folder: a file that is renamed when it is complete
//	Archive ─────┤
//	  ▲      ▲   └── bucket: an upload in parts, which is an object once it is completed
//	  │      └────── commands: list, restore, check
//	Scheduler ── one on each node; one of them makes the backups
//
// Invariants:
//
//  1. List and Open show complete backups only.
//  2. A cluster removes only backups that have its Owner in their name, and never the newest.
//  3. Only files named like a backup, its history or its journal are ever removed.
//  4. Only the store of the address is contacted, Amazon's by its dual-stack host name, and the
//     source of credentials if the user names one. Credentials are neither logged nor shown.
//  5. Every request to a store has a timeout.
//  6. Listing and retention go by names alone, so encrypted backups need no key for them.
//  7. A jump of the clocks removes no more than one more backup would (decision 61).
package archive

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Archive is a place for backups. Its methods are safe for concurrent use; they block until
// done or until ctx ends.
type Archive interface {
	// String is the address, without anything secret.
	String() string
	// List returns the backups, the oldest first.
	List(ctx context.Context) ([]File, error)
	// Create writes a backup atomically: it appears complete or not at all. size is an
	// estimate, or 0 if unknown.
	Create(ctx context.Context, name string, size int64, fill func(io.Writer) error) error
	// Open returns the content of a backup, and its size. The caller closes it.
	Open(ctx context.Context, name string) (io.ReadCloser, int64, error)
	// Remove removes a backup, if it is there.
	Remove(ctx context.Context, name string) error
	// RemoveUnfinished removes the leftovers of an owner's unfinished backups, except those
	// modified after before: they may still be in progress.
	RemoveUnfinished(ctx context.Context, of Owner, before time.Time) error
}

// Owner is the cluster that made a backup. Clusters with the same settings have the same
// ID, so Founding distinguishes them. It is 0 in backups of release 0.2.0, and of a
// node that does not know it yet.
type Owner struct {
	Cluster  kv.ClusterID
	Founding kv.FoundingID
}

func ownerOf(s *kv.Status) Owner { return Owner{s.Cluster, s.Founding} }

// mayOwn reports whether a backup is o's, or may be from before o knew its founding.
func (o Owner) mayOwn(f File) bool { return f.Owner == o || f.Owner == Owner{Cluster: o.Cluster} }

// File is a complete backup in an archive.
type File struct {
	Name string
	Owner
	// Time is when the backup began, and Revision that of its keys. Earlier versions may have
	// named a slightly lower one.
	Time     time.Time
	Revision kv.Revision
	Bytes    int64
	// These tell which files of changes follow it. List sets them.
	HasHistory, HasJournal, hasPartial bool
}

// clockSkewMax is how far the clocks of two machines may differ without a warning.
const clockSkewMax = time.Minute

// InFuture reports whether a backup's time is so far ahead that a clock is or was wrong.
func InFuture(begun time.Time) bool { return time.Until(begun) > clockSkewMax }

// A name is miruvor-20261224T014352Z-0123456789abcdef-fedcba9876543210-4711.backup: the time in
// UTC, the cluster, its founding unless that is 0, the revision.
const (
	namePrefix = "miruvor-"
	nameSuffix = ".backup"
	nameTime   = "20060102T150405Z"
)

// NameOf returns the name of a backup.
func NameOf(owner Owner, begun time.Time, at kv.Revision) string {
	by := owner.Cluster.String()
	if owner.Founding != 0 {
		by += "-" + owner.Founding.String()
	}
	return fmt.Sprintf("%s%s-%s-%d%s", namePrefix, begun.UTC().Format(nameTime), by, int64(at),
		nameSuffix)
}

// IsName reports whether NameOf has made a name.
func IsName(name string) bool {
	_, ok := parseName(name)
	return ok
}

// parseName is the inverse of NameOf.
func parseName(name string) (File, bool) {
	const fields = 4
	parts := strings.Split(
		strings.TrimSuffix(strings.TrimPrefix(name, namePrefix), nameSuffix), "-")
	if len(parts) == fields-1 {
		parts = slices.Insert(parts, 2, "0")
	}
	if len(parts) != fields {
		return File{}, false
	}
	// A field that doesn't parse fails the round trip below.
	begun, _ := time.Parse(nameTime, parts[0])
	cluster, _ := strconv.ParseUint(parts[1], 16, 64)
	founding, _ := strconv.ParseUint(parts[2], 16, 64)
	at, _ := strconv.ParseInt(parts[3], 10, 64)
	f := File{
		Name: name, Owner: Owner{kv.ClusterID(cluster), kv.FoundingID(founding)}, Time: begun,
		Revision: kv.Revision(at),
	}
	return f, NameOf(f.Owner, f.Time, f.Revision) == name
}

// listed orders backups by time, and notes which of all names in their archive follow them.
func listed(files []File, names map[string]bool) []File {
	for i := range files {
		f := &files[i]
		f.HasHistory, f.HasJournal = names[historyName(f.Name)], names[journalName(f.Name)]
		f.hasPartial = names[partialName(f.Name)]
	}
	slices.SortFunc(files, func(a, b File) int {
		return strings.Compare(a.Name, b.Name) // they begin with the time
	})
	return files
}

// inOrder moves the backups that are dated in the future before their cluster's later ones.
func inOrder(files []File) []File {
	ordered := make([]File, 0, len(files))
	for _, f := range files {
		i := len(ordered)
		for i > 0 && InFuture(f.Time) && ordered[i-1].Owner == f.Owner {
			before := ordered[i-1]
			if before.Revision <= f.Revision || InFuture(before.Time) {
				break
			}
			i--
		}
		ordered = slices.Insert(ordered, i, f)
	}
	return ordered
}

// Latest returns the newest of some backups, which are in the order of List. It returns
// an error if several clusters use the same place at the same time, or if a newly
// founded cluster, perhaps by mistake, has followed the lost one.
func Latest(where string, files []File) (File, error) {
	if len(files) == 0 {
		return File{}, fmt.Errorf("there is no backup in %s", where)
	}
	files = inOrder(files)
	last := files[len(files)-1]
	first := slices.IndexFunc(files, func(f File) bool { return f.Owner == last.Owner })
	for _, f := range files[first:] {
		if f.Owner != last.Owner {
			return File{}, fmt.Errorf("%s has backups of several clusters; choose one from "+
				"miruvor backup list, such as %s", where, last.Name)
		}
	}
	for _, f := range slices.Backward(files) {
		if f.Revision > last.Revision && last.Time.After(time.Now()) {
			return File{}, fmt.Errorf("%s in %s is dated in the future, and is not the newest "+
				"backup. Choose one from miruvor backup list, such as %s", last.Name, where, f.Name)
		}
		if f.Revision > last.Revision {
			return File{}, fmt.Errorf("the newest backup in %s is of a cluster that began "+
				"anew: it is at revision %d, and an earlier one at %d. Choose one from "+
				"miruvor backup list, such as %s", where, int64(last.Revision),
				int64(f.Revision), f.Name)
		}
	}
	return last, nil
}
