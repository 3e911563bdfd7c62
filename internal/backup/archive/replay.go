package archive

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
)

// Write writes a backup as of a revision to w, from the backup before it and the changes that
// follow. The tenants are as of Until. Without that, they are those of the newest backup that has
// the revision, or else as of the last time at which it was current.
//
// A temporary file in dir gets as large as the files that are read. After an error, the data in w
// is not a valid backup.
func (p Past) Write(
	ctx context.Context, w io.Writer, at kv.Revision, dir string,
) (none backup.Replayed, err error) {
	f, err := p.chained(ctx).startOf(at)
	if err != nil {
		return none, err
	}
	target := backup.Target{
		Revision: at, Time: p.Until, Tenant: p.Tenant, TenantRevision: p.tenantRevision,
	}
	if p.Until.IsZero() && f.Revision != at {
		if target.Time, err = p.endOf(ctx, f, at); err != nil {
			return none, err
		}
	}
	replay := backup.NewReplay(dir, target)
	defer replay.Close()
	missing, err := p.replayTenants(ctx, replay, f, target.Time)
	if err != nil {
		rest, damage := p.withoutDamagedPartial(ctx, target.Time)
		if damage == "" {
			return none, err
		}
		made, err := rest.Write(ctx, w, at, dir)
		made.Coverage.Damage = damage
		return made, err
	}
	if missing != 0 {
		start, err := p.open(ctx, f.Name)
		if err != nil {
			return none, err
		}
		defer start.Close()
		if missing == allParts && f.Revision == at && !backup.HasTenants(start.buffer()) {
			sum, err := copyBackup(w, start, at)
			return backup.Replayed{Summary: sum, Coverage: p.beforeTenants(ctx, f)}, err
		}
		if err := replay.Start(start.Name, start, missing); err != nil {
			return none, err
		}
	}
	if f.Revision != at && p.Tenant == "" {
		history, err := p.openHistory(ctx, f)
		if err != nil {
			return none, err
		}
		defer history.Close()
		if err := replay.Continue(history.Name, history); err != nil {
			return none, err
		}
	}
	return replay.Write(&contextWriter{ctx, w})
}

// beforeTenants returns the coverage of a backup without tenants. If the next one has any, they
// may have existed at the wanted time.
func (p Past) beforeTenants(ctx context.Context, f File) (c backup.Coverage) {
	next := slices.Index(p.files, f) + 1
	if p.Until.IsZero() || next == len(p.files) {
		return c
	}
	file, err := p.open(ctx, p.files[next].Name)
	if err == nil {
		defer file.Close()
	}
	if err != nil || backup.HasTenants(file.buffer()) {
		c.At, c.UsersAt = p.Until.UTC(), f.Time
	}
	return c
}

const allParts = backup.DefaultPart | backup.TenantParts

// replayTenants reads the journal that has a time, if there is one, and its backup. It returns the
// parts that are yet to be read from f.
func (p Past) replayTenants(
	ctx context.Context, replay *backup.Replay, f File, t time.Time,
) (missing backup.Parts, _ error) {
	if missing = allParts; p.Tenant != "" {
		missing = backup.TenantParts
	}
	journal, base := p.findJournal(ctx, t)
	if journal == "" {
		return missing, nil
	}
	parts := backup.TenantParts
	if base == f {
		parts = missing
	}
	err := p.read(ctx, base.Name, func(name string, src io.Reader) error {
		return replay.Start(name, src, parts)
	})
	// The other journal may lack what was compacted before it began.
	if partial := partialName(base.Name); err == nil && base.hasPartial && journal != partial {
		err = p.read(ctx, partial, replay.ContinueTenants)
	}
	if err != nil {
		return 0, err
	}
	return missing &^ parts, p.read(ctx, journal, replay.ContinueTenants)
}

func (p Past) read(ctx context.Context, name string, use func(string, io.Reader) error) error {
	file, err := p.open(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()
	return use(file.Name, file.buffer())
}

// startOf returns the backup from which the default tenant reaches a revision.
func (p Past) startOf(at kv.Revision) (File, error) {
	i := p.before(at)
	for i > 0 && p.files[i].Revision == at && p.isLate(i) {
		i--
	}
	f := p.files[i]
	if f.Revision > at {
		return f, fmt.Errorf("revision %d is before the backup at %d, %s; choose an earlier one "+
			"from miruvor backup list, if there is one", int64(at), int64(f.Revision), f.Name)
	}
	return f, nil
}

// endOf returns the last time at which no revision above one in the history after f was written.
// It is zero if the history has no times.
func (p Past) endOf(ctx context.Context, f File, rev kv.Revision) (time.Time, error) {
	_, times, err := p.timesAfter(ctx, f)
	end, _ := times.When(rev + 1)
	if len(times) > 0 && end.Before(f.Time) {
		end = f.Time
	}
	return end, err
}
