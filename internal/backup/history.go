package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// watchIdleTimeout is how long a watch may deliver nothing before WriteHistory gives up.
const watchIdleTimeout = 5 * time.Minute

// WriteHistory writes a history to w: every change of store above the revision after, up
// to the backup next, which was just made of store. It has the leases of these changes,
// and the users and roles, like a backup. Only opts.Users and opts.Times are used.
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
	j := &job{store: store, opts: opts, leased: map[kv.LeaseID]bool{}}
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
	if err := j.changes(ctx); err != nil {
		return Summary{}, err
	}
	if err := j.leases(ctx); err != nil {
		return Summary{}, err
	}
	if err := j.out.finish(&j.summary); err != nil {
		return Summary{}, err
	}
	return j.summary, nil
}

// changes writes the changes of a history, as a watch delivers them.
func (j *job) changes(ctx context.Context) error {
	stream, err := j.store.Watch(ctx)
	if err != nil {
		return fmt.Errorf("backup: history: %w", err)
	}
	defer stream.Close()
	err = Persist(ctx, func() error {
		_, err := stream.Add(kv.WatchRequest{From: j.summary.After + 1})
		return err
	})
	if err != nil {
		return fmt.Errorf("backup: history: %w", err)
	}
	stream.Progress() // the last revisions may have no event
	for reached := j.summary.After; reached < j.summary.Revision; {
		resp, err := nextResponse(ctx, stream)
		if err != nil {
			return fmt.Errorf("backup: history above %v: %w", reached, err)
		}
		if err := j.events(resp.Events); err != nil {
			return err
		}
		reached = resp.Revision
	}
	return nil
}

func nextResponse(ctx context.Context, stream kv.WatchStream) (kv.WatchResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, watchIdleTimeout)
	defer cancel()
	resp, err := stream.Next(ctx)
	if err == nil && resp.Compacted != 0 {
		err = kv.Because(kv.ErrCompacted, "the changes before revision %d are compacted; "+
			"keep more of the past", int64(resp.Compacted))
	}
	return resp, err
}

// events writes the events that belong to the history.
func (j *job) events(events []kv.Event) error {
	for i := range events {
		e := &events[i]
		if e.KV.ModRevision > j.summary.Revision {
			break
		}
		if e.KV.Lease != 0 {
			j.leased[e.KV.Lease] = true
		}
		if err := j.out.change(e); err != nil {
			return err
		}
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
