package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
)

// Revisions are the earlier states of some keys: a Past or a TenantPast.
type Revisions interface {
	Write(ctx context.Context, w io.Writer, at kv.Revision, dir string) (backup.Replayed, error)
	Changes(
		ctx context.Context, from kv.Revision, visit func(*kv.Event) error,
		missing func(after, until kv.Revision),
	) error
}

// TenantPast is the past of one tenant by its own revisions, as the journals have it.
type TenantPast struct {
	past  Past
	shard kv.ShardID
}

// OfTenant returns the past of a tenant. The shard tells it from earlier ones of that name, and
// from itself before a restore.
func (p Past) OfTenant(name string, shard kv.ShardID) TenantPast {
	p.Tenant = name
	return TenantPast{p, shard}
}

// Write is Past.Write for a revision of the tenant.
func (t TenantPast) Write(
	ctx context.Context, w io.Writer, at kv.Revision, dir string,
) (made backup.Replayed, _ error) {
	start, until, err := t.find(ctx, at)
	if err != nil {
		return made, err
	}
	p := t.past
	p.files, p.Until, p.tenantRevision = []File{start}, until, at
	if made, err = p.Write(ctx, w, start.Revision, dir); err == nil && made.Revision != at {
		err = errTenantGap(at)
	}
	return made, err
}

// find returns the first backup whose journal has a revision, and the end of its span there. The
// next journal may have it too, although its backup is past it.
func (t TenantPast) find(
	ctx context.Context, at kv.Revision,
) (start File, until time.Time, _ error) {
	var newest kv.Revision
	for _, f := range slices.Backward(t.past.files) {
		err := t.spansAfter(ctx, f, func(s *backup.Span) backup.Sink {
			if newest = max(newest, s.Revision); s.After <= at && at <= s.Revision {
				start, until = f, s.Time
			}
			return backup.Sink{}
		})
		if err != nil || !until.IsZero() && start != f {
			return start, until, err
		}
	}
	switch {
	case !until.IsZero():
		return start, until, nil
	case newest < at:
		return start, until, fmt.Errorf("no journal has revision %d of the tenant yet; nodes "+
			"with --backup-history write one with each backup", int64(at))
	}
	return start, until, errTenantGap(at)
}

func errTenantGap(at kv.Revision) error {
	return fmt.Errorf("revision %d of the tenant is before the journals, or in a gap of them; "+
		"miruvor check on a journal lists its revisions", int64(at))
}

// Changes is Past.Changes for the revisions of the tenant.
func (t TenantPast) Changes(
	ctx context.Context, from kv.Revision, visit func(*kv.Event) error,
	missing func(after, until kv.Revision),
) error {
	reached := from - 1
	span := func(s *backup.Span) backup.Sink {
		if s.After > reached {
			missing(reached, s.After)
		}
		after := max(reached, s.After)
		reached = max(reached, s.Revision)
		return backup.Sink{Change: func(e *kv.Event) error {
			if e.KV.ModRevision <= after {
				return nil
			}
			return visit(e)
		}}
	}
	for _, f := range t.past.files {
		if err := t.spansAfter(ctx, f, span); err != nil {
			return err
		}
	}
	return nil
}

// spansAfter reads the tenant's spans in the journals that follow a backup, the oldest first.
func (t TenantPast) spansAfter(
	ctx context.Context, f File, span func(*backup.Span) backup.Sink,
) (err error) {
	read := func(name string, src io.Reader) error {
		_, err := backup.ReadJournal(name, src, func(s *backup.Span) backup.Sink {
			if s.Shard != t.shard {
				return backup.Sink{}
			}
			return span(s)
		})
		return errors.Join(err, ctx.Err())
	}
	if f.hasPartial {
		err = t.past.read(ctx, partialName(f.Name), read)
	}
	if f.HasJournal && err == nil {
		err = t.past.read(ctx, journalName(f.Name), read)
	}
	return err
}
