package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

// The maximum number of keys in a part, and the approximate maximum of their bytes.
const (
	partKeysMax  = 10_000
	partBytesMax = 1 << 20
)

// partPause is the pause before the retry of a temporary error, partPatience the time
// limit for retries.
const (
	partPause    = 200 * time.Millisecond
	partPatience = time.Minute
)

// deletion deletes a range of keys in parts, each atomically at its own revision: the
// whole range is more than the cluster deletes at once. Keys that others put meanwhile
// may be deleted, or stay.
type deletion struct {
	store kv.Store
	// timeout is the timeout of a request.
	timeout time.Duration
	pause   func(ctx context.Context) error
	meter   *term.Meter
	// rest is the remaining range, limit the maximum number of keys in the next part.
	// bounded means that rest ends after the last existing key.
	rest    kv.Range
	limit   int
	bounded bool
	deletedParts
}

// deletedParts is the result of a deletion in parts.
type deletedParts struct {
	revision kv.Revision
	deleted  int64
	parts    int
	// unsure says that an answer was lost: more keys may be deleted than were counted.
	unsure bool
}

func newDeletion(
	store kv.Store, timeout time.Duration, keys kv.Range, progress *term.Meter,
) *deletion {
	return &deletion{
		store: store, timeout: timeout, pause: pausePart, meter: progress,
		rest: keys, limit: partKeysMax,
	}
}

func pausePart(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(partPause):
		return nil
	}
}

// run deletes the whole range. It retries temporary errors with smaller parts.
func (d *deletion) run(ctx context.Context) error {
	patience := time.Now().Add(partPatience)
	for {
		more, err := d.part(ctx)
		switch {
		case err == nil && !more:
			return nil
		case err == nil:
			patience = time.Now().Add(partPatience)
			d.limit = min(2*d.limit, partKeysMax)
			continue
		case errors.Is(err, kv.ErrTooLarge) && d.limit > 1:
			d.limit /= 2
			continue
		case !passes(err) || time.Now().After(patience):
			return err
		}
		d.limit = max(d.limit/2, 1)
		if err := d.pause(ctx); err != nil {
			return err
		}
	}
}

// passes reports whether an error may be temporary. Deleting the same keys twice does
// no harm.
func passes(err error) bool {
	for _, passing := range []error{
		kv.ErrTimeout, kv.ErrUncertain, kv.ErrTooManyRequests, kv.ErrNoLeader,
		kv.ErrNotReady, kv.ErrStopped, kv.ErrConflict,
	} {
		if errors.Is(err, passing) {
			return true
		}
	}
	return false
}

// boundEnd ends the range after its last key, so that a program which keeps putting
// keys at the end does not keep this one busy forever.
func (d *deletion) boundEnd(ctx context.Context) error {
	if d.bounded {
		return nil
	}
	last, err := d.read(ctx, kv.RangeRequest{
		Range: d.rest, Limit: 1, KeysOnly: true, Reverse: true,
	})
	if err == nil && len(last.KVs) > 0 {
		d.rest.End = kv.PointRange(last.KVs[0].Key).End
	}
	d.revision, d.bounded = last.Revision, err == nil
	return err
}

func (d *deletion) read(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	return d.store.Range(ctx, req)
}

// part deletes the next keys, and reports whether there may be more.
func (d *deletion) part(ctx context.Context) (more bool, err error) {
	if err := d.boundEnd(ctx); err != nil {
		return true, err
	}
	found, err := d.read(ctx, kv.RangeRequest{
		Range: d.rest, Limit: d.limit, BytesMax: partBytesMax, KeysOnly: true,
	})
	if err != nil || len(found.KVs) == 0 {
		return false, err
	}
	d.limit = min(d.limit, len(found.KVs)) // it is halved if the part is too large
	part := d.rest
	part.End = kv.PointRange(found.KVs[len(found.KVs)-1].Key).End
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	resp, err := d.store.Txn(ctx, deletionOf(part))
	if err != nil {
		d.unsure = d.unsure || errors.Is(err, kv.ErrUncertain)
		return true, err
	}
	d.rest.Start = part.End
	d.revision = max(d.revision, resp.Revision)
	d.deleted += resp.Results[0].Delete.Deleted
	d.parts++
	d.meter.Set(d.deleted)
	return found.More, nil
}

func deletionOf(keys kv.Range) kv.TxnRequest {
	return kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: keys}}}}
}

// String returns the numbers as text.
func (p *deletedParts) String() string {
	atLeast := ""
	if p.unsure {
		atLeast = "at least "
	}
	return fmt.Sprintf("deleted %s%d in %d parts", atLeast, p.deleted, p.parts)
}

// inParts deletes a range in parts if it is too large for a single transaction, and
// tells the user first.
func (d *delCommand) inParts(
	ctx context.Context, store kv.Store, keys kv.Range, notes io.Writer, cause error,
) (*deletedParts, error) {
	fmt.Fprintf(notes, "miruvor: the keys were not deleted at one revision: %s\n"+
		"miruvor: they are deleted in parts now, each at a revision of its own\n",
		term.OneLine(cause))
	progress := term.NewMeter(notes, "keys", -1)
	parts := newDeletion(store, d.timeout, keys, progress)
	parts.unsure = errors.Is(cause, kv.ErrUncertain)
	err := parts.run(ctx)
	progress.End()
	if parts.unsure {
		fmt.Fprintln(notes, "miruvor: warning: a deletion that got no answer may still take "+
			"effect, also on keys that are put later; see that all nodes answer before you put any")
	}
	if err == nil {
		return &parts.deletedParts, nil
	}
	fmt.Fprintf(notes, "miruvor: %v; the same command deletes the rest\n", &parts.deletedParts)
	return nil, term.Ended(ctx, err)
}
