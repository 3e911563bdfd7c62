package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/pairfile"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// loading writes pairs in their order, several in each transaction. It retries
// temporary errors: putting the same pairs twice in a row does no harm.
type loading struct {
	store   kv.Store
	timeout time.Duration
	meter   *term.Meter

	batch []kv.Op
	keys  map[string]struct{} // of the batch: a transaction puts each key once
	bytes int
	line  int // line of the first pair in the batch

	done     int64
	revision kv.Revision
	// blind says that the user may not read, so transactions can't compare.
	blind bool
	// unsure says that a transaction got no answer.
	unsure bool
}

// batchBytesMax is the approximate maximum size of a transaction's pairs.
const batchBytesMax = 1 << 20

// write puts all pairs of a file that look has read before.
func (l *loadCommand) write(
	cmd *cobra.Command, name string, from io.Reader, plan *loadPlan,
) error {
	client, err := l.open()
	if err != nil {
		return err
	}
	defer client.Close()
	w := &loading{
		store: client, timeout: l.timeout, keys: map[string]struct{}{},
		meter: term.NewMeter(cmd.ErrOrStderr(), "keys", plan.pairs),
	}
	_, err = l.each(name, from, func(p *pairfile.Pair) error { return w.add(cmd.Context(), p) })
	if err == nil {
		err = w.flush(cmd.Context())
	}
	w.meter.End()
	if w.unsure {
		fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: warning: a transaction that got no answer may "+
			"still take effect; see that all nodes answer before you change or delete these keys")
	}
	if err != nil {
		err = term.Ended(cmd.Context(), err)
		if errors.Is(err, term.ErrInterrupted) {
			fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: %s of %s were written\n",
				notation.Grouped(w.done), counted(plan.pairs, "key"))
			return err
		}
		return fmt.Errorf("%s: %w; %s of %s were written", name, err, notation.Grouped(w.done),
			counted(plan.pairs, "key"))
	}
	if l.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), struct {
			Revision kv.Revision `json:"revision"`
			Keys     int64       `json:"keys"`
		}{w.revision, w.done})
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "revision %d, put %s\n", w.revision,
		counted(w.done, "key"))
	return err
}

func (w *loading) add(ctx context.Context, p *pairfile.Pair) error {
	_, repeats := w.keys[string(p.Key)]
	size := len(p.Key) + len(p.Value)
	if repeats || len(w.batch) == kv.DefaultLimits.OpsMax || w.bytes+size > batchBytesMax {
		if err := w.flush(ctx); err != nil {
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

// flush writes the batch.
func (w *loading) flush(ctx context.Context) error {
	if len(w.batch) == 0 {
		return nil
	}
	for patience := time.Now().Add(partPatience); ; {
		resp, err := w.put(ctx)
		if err == nil {
			w.revision = resp.Revision
			break
		}
		if !passes(err) || time.Now().After(patience) {
			return fmt.Errorf("from line %d on: %w", w.line, err)
		}
		if err := pausePart(ctx); err != nil {
			return err
		}
	}
	w.done += int64(len(w.batch))
	w.meter.Set(w.done)
	w.batch, w.bytes = w.batch[:0], 0
	clear(w.keys)
	return nil
}

// guardedTries is how often a batch is sent with a compare. Others may keep writing its first key.
const guardedTries = 3

// put sends the batch on condition that its first key has not changed since a revision that has
// passed. So a request that got no answer does nothing if it arrives after its repetition, unless
// that key was deleted since.
func (w *loading) put(ctx context.Context) (kv.TxnResponse, error) {
	for try := 0; try < guardedTries && !w.blind; try++ {
		resp, err := w.txn(ctx, kv.TxnRequest{Success: w.batch, Compares: []kv.Compare{{
			Key: w.batch[0].Put.Key, Target: kv.CompareMod, Relation: kv.Less,
			Number: int64(w.revision) + 1,
		}}})
		w.blind = errors.Is(err, kv.ErrPermissionDenied)
		if w.blind || errors.Is(err, kv.ErrTooLarge) {
			break
		}
		if err != nil || resp.Succeeded {
			return resp, err
		}
		w.revision = resp.Revision
	}
	return w.txn(ctx, kv.TxnRequest{Success: w.batch})
}

func (w *loading) txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	resp, err := w.store.Txn(ctx, req)
	w.unsure = w.unsure || errors.Is(err, kv.ErrUncertain)
	return resp, err
}
