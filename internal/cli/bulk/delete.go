package bulk

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// The maximum number of keys in a part, and the approximate maximum of their bytes.
const (
	partKeysMax  = 10_000
	partBytesMax = 1 << 20
)

// Deletion deletes a range of keys in parts, each atomically at its own revision: the
// whole range is more than the cluster deletes at once. Keys that others put meanwhile
// may be deleted, or stay.
type Deletion struct {
	store kv.Store
	// timeout is the timeout of a request.
	timeout time.Duration
	pause   func(ctx context.Context) error
	// progress gets the number of keys that are done.
	progress func(keys int64)
	// rest is the remaining range, limit the maximum number of keys in the next part.
	// bounded means that rest ends after the last existing key.
	rest    kv.Range
	limit   int
	bounded bool
	DeletedParts
}

// DeletedParts is the result of a deletion in parts.
type DeletedParts struct {
	Revision kv.Revision
	Deleted  int64
	Parts    int
	// Unsure is true if an answer was lost: more keys may be deleted than were counted.
	Unsure bool
}

// NewDeletion returns a deletion of keys that has not begun. timeout is for each request.
func NewDeletion(
	store kv.Store, timeout time.Duration, keys kv.Range, progress func(keys int64),
) *Deletion {
	return &Deletion{
		store: store, timeout: timeout, pause: Backoff, progress: progress,
		rest: keys, limit: partKeysMax,
	}
}

// Run deletes the whole range. It retries temporary errors with smaller parts.
func (d *Deletion) Run(ctx context.Context) error {
	deadline := time.Now().Add(retryMax)
	for {
		more, err := d.part(ctx)
		switch {
		case err == nil && !more:
			return nil
		case err == nil:
			deadline = time.Now().Add(retryMax)
			d.limit = min(2*d.limit, partKeysMax)
			continue
		case errors.Is(err, kv.ErrTooLarge) && d.limit > 1:
			d.limit /= 2
			continue
		case !kv.IsTemporary(err) || time.Now().After(deadline):
			return err
		}
		d.limit = max(d.limit/2, 1)
		if err := d.pause(ctx); err != nil {
			return err
		}
	}
}

// boundEnd ends the range after its last key, so that a program which keeps putting
// keys at the end does not keep this one busy forever.
func (d *Deletion) boundEnd(ctx context.Context) error {
	if d.bounded {
		return nil
	}
	last, err := d.read(ctx, kv.RangeRequest{
		Range: d.rest, Limit: 1, KeysOnly: true, Reverse: true,
	})
	if err == nil && len(last.KVs) > 0 {
		d.rest.End = kv.PointRange(last.KVs[0].Key).End
	}
	d.Revision, d.bounded = last.Revision, err == nil
	return err
}

func (d *Deletion) read(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	return d.store.Range(ctx, req)
}

// part deletes the next keys, and reports whether there may be more.
func (d *Deletion) part(ctx context.Context) (more bool, err error) {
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
	resp, err := d.store.Txn(ctx, DeletionOf(part))
	if err != nil {
		d.Unsure = d.Unsure || errors.Is(err, kv.ErrUncertain)
		return true, err
	}
	d.rest.Start = part.End
	d.Revision = max(d.Revision, resp.Revision)
	d.Deleted += resp.Results[0].Delete.Deleted
	d.Parts++
	d.progress(d.Deleted)
	return found.More, nil
}

// DeletionOf returns a transaction that deletes keys.
func DeletionOf(keys kv.Range) kv.TxnRequest {
	return kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: keys}}}}
}

// String returns the numbers as text.
func (p *DeletedParts) String() string {
	atLeast := ""
	if p.Unsure {
		atLeast = "at least "
	}
	return fmt.Sprintf("deleted %s%d in %d parts", atLeast, p.Deleted, p.Parts)
}
