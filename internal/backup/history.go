package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
	"github.com/miruvor/miruvor/internal/versions"
)

// WriteHistory writes a history to w: every change of store above the revision after, up
// to the backup next, which was just made of store. It has the leases of these changes,
// and the users and roles, like a backup. Only Users, Times and Retry of opts are used.
//
// It returns kv.ErrCompacted if some of the changes are gone, and errors of the store and of
// w. After an error, the data in w is not a valid history.
func WriteHistory(
	ctx context.Context, store kv.Store, w io.Writer, after kv.Revision, next Summary, opts Options,
) (Summary, error) {
	if after < kv.FirstRevision || after >= next.Revision {
		return Summary{}, kv.Invalid("backup: there is no history from %v to %v", after,
			next.Revision)
	}
	j, from := &job{opts: opts}, versions.New(store, opts.reading(next.Revision))
	j.summary.Header = next.Header
	j.summary.History, j.summary.After, j.summary.NextKeysCRC = 0, after, next.KeysCRC
	users, err := j.users(ctx)
	if err != nil {
		return Summary{}, err
	}
	times := opts.Times.Between(after, next.Revision)
	if j.out, err = newWriter(w, j.summary.Header, users, times...); err != nil {
		return Summary{}, err
	}
	if err := writeChanges(ctx, from, j.out, after, next.Revision); err != nil {
		return Summary{}, err
	}
	if err := from.Leases(ctx, j.out.lease); err != nil {
		return Summary{}, err
	}
	if err := j.out.finish(&j.summary); err != nil {
		return Summary{}, err
	}
	return j.summary, nil
}

// writeChanges writes the changes above the revision after, up to and including through.
func writeChanges(
	ctx context.Context, from *versions.Store, out *writer, after, through kv.Revision,
) error {
	err := from.Changes(ctx, after, through, func(events []kv.Event) (err error) {
		for i := 0; i < len(events) && err == nil; i++ {
			err = out.change(&events[i])
		}
		return err
	})
	if _, isLong := errors.AsType[kv.LongRevisionError](err); isLong {
		err = fmt.Errorf("%w; until a compaction, backup --revision saves an earlier state", err)
	} else if errors.Is(err, kv.ErrCompacted) {
		err = fmt.Errorf("%w; keep more of the past", err)
	}
	if err != nil {
		return fmt.Errorf("backup: history above %v: %w", after, err)
	}
	return nil
}

// ReadHistory is Read for a history. The sink gets changes in place of keys, and
// Summary.Keys counts them.
func ReadHistory(name string, src io.Reader, to Sink) (Summary, error) {
	r := &reader{name: name, src: src, sink: to, sum: sha256.New(), isHistory: true}
	if err := r.run(); err != nil {
		return Summary{}, err
	}
	return r.summary, nil
}

// ReadTimes reads a history only as far as the times of its revisions. Those of earlier releases
// have none.
func ReadTimes(name string, src io.Reader) (Header, timeline.Line, error) {
	r := &reader{name: name, src: src, sum: sha256.New(), isHistory: true}
	err := r.header()
	for err == nil && r.format == versionTimes && r.kind != kindTimes {
		err = r.next()
	}
	return r.summary.Header, r.times, err
}

// readTimes reads the only record of its block.
func (r *reader) readTimes(d *decoder) {
	r.times, _ = timeline.Decode(d.buf)
	if len(r.times) == 0 || !bytes.Equal(r.times.Encode(), d.buf) {
		d.fail("the times of the revisions are malformed")
	}
	d.buf = nil
}

// change reads a record of a history or a journal.
func (r *reader) change(d *decoder) error {
	e := decodeChange(d)
	at := max(e.KV.ModRevision, r.in.after)
	if at == r.in.after && !r.in.hasBase || at > r.in.Revision || at < r.in.lastChange {
		d.fail("the revision of a change is out of order")
	}
	if d.problem != "" {
		return nil
	}
	r.in.lastChange = at
	r.in.keys++
	if e.KV.Lease != 0 {
		r.in.leased[e.KV.Lease] = true
	}
	if r.in.to.Change == nil {
		return nil
	}
	return r.in.to.Change(&e)
}
