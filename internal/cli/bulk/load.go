package bulk

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/cli/pairfile"
	"github.com/miruvor/miruvor/internal/kv"
)

// Loader writes pairs in their order, several in each transaction. It retries
// temporary errors: putting the same pairs twice in a row does no harm.
type Loader struct {
	store   kv.Store
	timeout time.Duration
	// progress gets the number of keys that are done.
	progress func(keys int64)

	batch []kv.Op
	keys  map[string]struct{} // of the batch: a transaction puts each key once
	bytes int
	line  int // line of the first pair in the batch

	Done     int64
	Revision kv.Revision
	// blind is true if the user may not read, so transactions can't compare.
	blind bool
	// Unsure is true if a transaction got no answer.
	Unsure bool
}

// batchBytesMax is the approximate maximum size of a transaction's pairs.
const batchBytesMax = 1 << 20

// NewLoader returns a Loader. timeout is for each request.
func NewLoader(store kv.Store, timeout time.Duration, progress func(keys int64)) *Loader {
	return &Loader{store: store, timeout: timeout, progress: progress, keys: map[string]struct{}{}}
}

// Add adds a pair to the batch, after writing that if it is full. It keeps the pair's bytes.
func (w *Loader) Add(ctx context.Context, p *pairfile.Pair) error {
	_, repeats := w.keys[string(p.Key)]
	size := len(p.Key) + len(p.Value)
	if repeats || len(w.batch) == kv.DefaultLimits.OpsMax || w.bytes+size > batchBytesMax {
		if err := w.Flush(ctx); err != nil {
			return err
		}
	}
	if len(w.batch) == 0 {
		w.line = p.Line
	}
	w.batch = append(w.batch, kv.Op{Put: &kv.PutRequest{Key: p.Key, Value: p.Value}})
	w.keys[string(p.Key)] = struct{}{}
	w.bytes += size
	return nil
}

// Flush writes the batch.
func (w *Loader) Flush(ctx context.Context) error {
	if len(w.batch) == 0 {
		return nil
	}
	for deadline := time.Now().Add(retryMax); ; {
		resp, err := w.put(ctx)
		if err == nil {
			w.Revision = resp.Revision
			break
		}
		if !kv.IsTemporary(err) || time.Now().After(deadline) {
			return fmt.Errorf("from line %d on: %w", w.line, err)
		}
		if err := Backoff(ctx); err != nil {
			return err
		}
	}
	w.Done += int64(len(w.batch))
	w.progress(w.Done)
	w.batch, w.bytes = w.batch[:0], 0
	clear(w.keys)
	return nil
}

// guardedTries is how often a batch is sent with a compare. Others may keep writing its first key.
const guardedTries = 3

// put sends the batch on condition that its first key has not changed since a revision that has
// passed. So a request that got no answer does nothing if it arrives after its repetition, unless
// that key was deleted since.
func (w *Loader) put(ctx context.Context) (kv.TxnResponse, error) {
	for try := 0; try < guardedTries && !w.blind; try++ {
		resp, err := w.txn(ctx, kv.TxnRequest{Success: w.batch, Compares: []kv.Compare{{
			Key: w.batch[0].Put.Key, Target: kv.CompareMod, Relation: kv.Less,
			Number: int64(w.Revision) + 1,
		}}})
		w.blind = errors.Is(err, kv.ErrPermissionDenied)
		if w.blind || errors.Is(err, kv.ErrTooLarge) {
			break
		}
		if err != nil || resp.Succeeded {
			return resp, err
		}
		w.Revision = resp.Revision
	}
	return w.txn(ctx, kv.TxnRequest{Success: w.batch})
}

func (w *Loader) txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	resp, err := w.store.Txn(ctx, req)
	w.Unsure = w.Unsure || errors.Is(err, kv.ErrUncertain)
	return resp, err
}
