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
//  8. A cluster whose keys are out of date makes no backup.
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
	// History is zero if it is the one that the owner's founding has begun.
	History kv.History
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

// A name is miruvor-TIME-CLUSTER[-FOUNDING[-HISTORY[-PARENT-LEFT_AT-SECONDS]]]-REVISION.backup,
// such as miruvor-20261224T014352Z-0123456789abcdef-fedcba9876543210-4711.backup. The time is in
// UTC. The parts in brackets are left out if they are 0.
const (
	namePrefix = "miruvor-"
	nameSuffix = ".backup"
	nameTime   = "20060102T150405Z"
)

// NameOf returns the name of a backup whose history the owner's founding has begun.
func NameOf(owner Owner, begun time.Time, at kv.Revision) string {
	return newFile(owner, kv.History{}, begun, at).Name
}

func newFile(owner Owner, h kv.History, begun time.Time, at kv.Revision) File {
	if h == (kv.History{ID: kv.HistoryID(owner.Founding)}) {
		h = kv.History{}
	}
	by := owner.Cluster.String()
	if owner.Founding != 0 {
		by += "-" + owner.Founding.String()
	}
	if h.ID != 0 {
		by += "-" + h.ID.String()
	}
	if h.Parent != 0 {
		by += fmt.Sprintf("-%v-%d-%d", h.Parent, int64(h.LeftAt), h.LeftAtSeconds)
	}
	begun = begun.UTC()
	name := fmt.Sprintf("%s%s-%s-%d", namePrefix, begun.Format(nameTime), by, int64(at))
	return File{Name: name + nameSuffix, Owner: owner, History: h, Time: begun, Revision: at}
}

// IsName reports whether a name is that of a backup.
func IsName(name string) bool {
	_, ok := parseName(name)
	return ok
}

// parseName is the inverse of newFile.
func parseName(name string) (File, bool) {
	parts := strings.Split(
		strings.TrimSuffix(strings.TrimPrefix(name, namePrefix), nameSuffix), "-")
	// A field that doesn't parse fails the round trip below.
	field := func(i, base int) (number uint64) {
		if i < len(parts)-1 {
			number, _ = strconv.ParseUint(parts[i], base, 64)
		}
		return number
	}
	begun, _ := time.Parse(nameTime, parts[0])
	at, _ := strconv.ParseInt(parts[len(parts)-1], 10, 64)
	f := newFile(Owner{kv.ClusterID(field(1, 16)), kv.FoundingID(field(2, 16))}, kv.History{
		ID: kv.HistoryID(field(3, 16)), Parent: kv.HistoryID(field(4, 16)),
		LeftAt: kv.Revision(field(5, 10)), LeftAtSeconds: int64(field(6, 10)),
	}, begun, kv.Revision(at))
	return f, f.Name == name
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
