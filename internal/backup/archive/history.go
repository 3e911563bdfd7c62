package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/encryption"
	"github.com/miruvor/miruvor/internal/kv"
)

// These replace nameSuffix in the names of the files that follow a backup.
const (
	historySuffix = ".history"
	journalSuffix = ".journal"
	// partialSuffix is for the journal of a node that did not take the next backup.
	partialSuffix = ".partial" + journalSuffix
)

func historyName(backup string) string {
	return strings.TrimSuffix(backup, nameSuffix) + historySuffix
}

func journalName(backup string) string {
	return strings.TrimSuffix(backup, nameSuffix) + journalSuffix
}

func partialName(backup string) string {
	return strings.TrimSuffix(backup, nameSuffix) + partialSuffix
}

// owns reports whether a name is that of a backup, a history or a journal of o.
func (o Owner) owns(name string) bool {
	for _, suffix := range []string{historySuffix, partialSuffix, journalSuffix} {
		if stem, found := strings.CutSuffix(name, suffix); found {
			name = stem + nameSuffix
		}
	}
	f, ok := parseName(name)
	return ok && f.Owner == o
}

// Past is one cluster's backups in an archive, with the histories that follow them.
type Past struct {
	// Identities decrypt the files that are encrypted.
	Identities encryption.Identities
	// Until, unless zero, is the time that At was asked for. Write takes no later backup of the
	// same revision, since its tenants and users may differ.
	Until time.Time
	// Tenant, unless empty, is the only one that Write writes.
	Tenant string

	in Archive
	// files is sorted by time and revision, and is not empty.
	files []File
	// tenantRevision is set by TenantPast.Write.
	tenantRevision kv.Revision
}

// FindPast returns the past of the cluster that made the newest backup in an archive. If the
// address is a backup's, the past is that of its cluster, up to the changes that follow it.
func FindPast(ctx context.Context, address string) (Past, error) {
	if in, name, err := split(address); err == nil {
		if f, ok := parseName(name); ok {
			files, _ := in.List(ctx) // the named one needs no right to list
			f.hasPartial = slices.ContainsFunc(files, func(e File) bool {
				return e.Name == f.Name && e.hasPartial
			})
			files = slices.DeleteFunc(files, func(e File) bool {
				return e.Owner != f.Owner || e.Name >= f.Name || e.Revision > f.Revision
			})
			return Past{in: in, files: append(files, f)}, nil
		}
	}
	return listPast(ctx, address, func(in Archive, files []File) (Owner, error) {
		last, err := Latest(in.String(), files)
		return last.Owner, err
	})
}

// FindPastOf returns the past of one cluster, in an archive that may have those of others too.
func FindPastOf(ctx context.Context, address string, cluster *kv.Status) (Past, error) {
	return listPast(ctx, address, func(Archive, []File) (Owner, error) {
		return ownerOf(cluster), nil
	})
}

func listPast(
	ctx context.Context, address string, choose func(Archive, []File) (Owner, error),
) (Past, error) {
	in, err := New(address)
	if err != nil {
		return Past{}, err
	}
	files, err := in.List(ctx)
	if err != nil {
		return Past{}, err
	}
	owner, err := choose(in, files)
	if err != nil {
		return Past{}, err
	}
	all := len(files)
	files = slices.DeleteFunc(inOrder(files), func(f File) bool { return !owner.mayOwn(f) })
	if len(files) == 0 {
		return Past{}, fmt.Errorf("%s has no backup of this cluster, and %d of others", in, all)
	}
	return Past{in: in, files: files}, nil
}

// open opens the plaintext of a backup or a history.
func (p Past) open(ctx context.Context, name string) (Backup, error) {
	b, err := open(ctx, p.in, name)
	if err != nil {
		return Backup{}, err
	}
	if b.Reader, _, err = p.Identities.Decrypt(b.Name, b.Reader); err != nil {
		return Backup{}, errors.Join(err, b.Close())
	}
	return b, nil
}

// errNoHistory is the error of a backup that no history follows.
var errNoHistory = errors.New("no history follows the backup")

func (p Past) openHistory(ctx context.Context, f File) (Backup, error) {
	history, err := p.open(ctx, historyName(f.Name))
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w at revision %d, %s. Nodes with --backup-history write it with "+
			"the next backup, unless it is compacted by then", errNoHistory, int64(f.Revision),
			f.Name)
	}
	return history, err
}

// chained orders the backups by revision, if their histories prove that order. Then a wrong clock
// has named some of them. After a loss of data there is no such proof.
func (p Past) chained(ctx context.Context) Past {
	if slices.IsSortedFunc(p.files, byRevision) {
		return p
	}
	follows := map[string]string{}
	for i, f := range p.files[1:] {
		follows[p.files[i].Name] = f.Name
	}
	sorted := slices.SortedStableFunc(slices.Values(p.files), byRevision)
	for i, next := range sorted[1:] {
		if f := sorted[i]; follows[f.Name] != next.Name && f.Revision != next.Revision {
			if end, _, _ := p.timesAfter(ctx, f); end.Revision != next.Revision {
				return p
			}
		}
	}
	p.files = sorted
	return p
}

// isLate reports whether a backup began after Until. Its time is rounded down to a second: in
// doubt, an earlier one of the same revision is better.
func (p Past) isLate(i int) bool {
	f := p.files[i]
	return !p.Until.IsZero() && (f.Time.After(p.Until) ||
		p.Until.Sub(f.Time) < time.Second && p.files[i-1].Revision == f.Revision)
}

// before returns the index of the newest backup at or below a revision, or else 0.
func (p Past) before(at kv.Revision) int {
	i := len(p.files) - 1
	for i > 0 && p.files[i].Revision > at {
		i--
	}
	return i
}

// copyBackup verifies and copies a backup that should be as of a revision. The name of one
// by an earlier version may have a lower revision than its keys.
func copyBackup(w io.Writer, from Backup, at kv.Revision) (backup.Summary, error) {
	return backup.Read(from.Name, io.TeeReader(from, w), backup.Sink{
		Begin: func(h backup.Header) error {
			if h.Revision != at {
				return fmt.Errorf("%s has the keys of revision %d", from.Name, int64(h.Revision))
			}
			return nil
		},
	})
}

// Changes visits the changes from a revision on, in their order, and calls missing for
// each gap between two backups, with the revisions (after, until]. An event is valid
// during the call only. It is an error if there is no history at all.
func (p Past) Changes(
	ctx context.Context, from kv.Revision, visit func(*kv.Event) error,
	missing func(after, until kv.Revision),
) error {
	sink := backup.Sink{Change: func(e *kv.Event) error {
		if e.KV.ModRevision < from {
			return nil
		}
		return visit(e)
	}}
	var none error
	found := false
	p = p.chained(ctx)
	for i := p.before(from - 1); i < len(p.files); i++ {
		f := p.files[i]
		history, err := p.openHistory(ctx, f)
		if errors.Is(err, errNoHistory) {
			none = err
			if i+1 < len(p.files) && p.files[i+1].Revision > f.Revision {
				missing(f.Revision, p.files[i+1].Revision)
			}
			continue
		}
		if err != nil {
			return err
		}
		found = true
		sum, err := backup.ReadHistory(history.Name, history, sink)
		if err = errors.Join(err, history.Close()); err != nil {
			return err
		}
		if i+1 < len(p.files) && p.files[i+1].Revision > sum.Revision {
			missing(sum.Revision, p.files[i+1].Revision) // a backup in between was removed
		}
	}
	if !found {
		return none
	}
	return nil
}
