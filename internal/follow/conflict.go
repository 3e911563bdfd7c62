package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// resolve handles a batch that does not follow from this cluster's keys. Either the histories
// differ, or a transaction has changed a key twice, of which Miruvor sends only the last event.
// The source's previous revision tells which. If that is compacted, the batch is replayed, and
// verifyPage tells afterwards.
func (s *session) resolve(ctx context.Context, b *batch, conflict error) error {
	marked, err := replica.EditChanges(b.changes, func(ws []*mvcc.Write, at []kv.Revision) error {
		return s.markUndoing(ctx, ws, at)
	})
	switch {
	case err != nil:
		return err
	case bytes.Equal(marked, b.changes):
		return diverged("%v", conflict)
	}
	b.changes = marked
	return s.send(ctx, b)
}

// markUndoing sets Undoes in the writes that create a key which exists here, or delete one which
// does not, unless the source shows that its key was in the other state.
func (s *session) markUndoing(ctx context.Context, writes []*mvcc.Write, at []kv.Revision) error {
	earlier, last := make([]*mvcc.Write, len(writes)), map[string]*mvcc.Write{}
	for i, w := range writes {
		earlier[i], last[string(w.Key)] = last[string(w.Key)], w
	}
	compacted := make([]bool, len(writes))
	err := s.each(len(writes), func(i int) error {
		w := writes[i]
		if w.Undoes || w.Version > 1 {
			return nil
		}
		existed, err := s.exists(ctx, w.Key, earlier[i])
		if err != nil || existed == w.Tombstone {
			return err
		}
		if s.link.Source == nil { // a forced promotion finishes a revision
			w.Undoes = true
			return nil
		}
		theirs, err := s.link.Range(ctx, kv.RangeRequest{
			Range: kv.PointRange(w.Key), Revision: at[i] - 1, KeysOnly: true,
		})
		if compacted[i] = errors.Is(err, kv.ErrCompacted); err != nil && !compacted[i] {
			return err
		}
		w.Undoes = compacted[i] || existed == (len(theirs.KVs) > 0)
		return nil
	})
	s.inDoubt = s.inDoubt || !s.verified.all && slices.Contains(compacted, true)
	return err
}

// exists reports whether a key exists after an earlier write of the batch, or before the batch if
// that is nil.
func (s *session) exists(ctx context.Context, key []byte, earlier *mvcc.Write) (bool, error) {
	if earlier != nil {
		return !earlier.Tombstone, nil
	}
	own, err := s.Node.Range(ctx, kv.RangeRequest{Range: kv.PointRange(key), KeysOnly: true})
	if err != nil || own.Revision != s.position {
		return false, cmp.Or(err, errSuperseded)
	}
	return len(own.KVs) > 0, nil
}

// verifiedKeys are those that are known to equal the source's. They stay so for as long as the
// watch lasts, since a restore ends it.
type verifiedKeys struct {
	all   bool
	below []byte
}

// verifyPage compares the next page of keys at the source's current revision. The last page ends
// the doubt.
func (s *session) verifyPage(ctx context.Context) error {
	if err := s.keepUp(ctx); err != nil {
		return err
	}
	if err := s.reachHead(ctx); err != nil {
		return err
	}
	var found Comparison
	switch next, err := found.addPage(ctx, s.link, s.verified.below, s.position); {
	case errors.Is(err, kv.ErrCompacted): // the next revision is not
	case err != nil:
		return err
	case found.Different > 0:
		return diverged("its keys differ at revision %d", int64(s.position))
	default:
		s.verified, s.inDoubt = verifiedKeys{all: next == nil, below: next}, next != nil
	}
	return nil
}
