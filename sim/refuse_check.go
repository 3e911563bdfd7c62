package sim

import (
	"errors"

	"github.com/miruvor/miruvor/internal/kv"
)

// checkRefusals checks transactions that were refused because they keep the value or
// the lease of a missing key: the key was missing at some moment of the operation.
func (c *checker) checkRefusals() error {
	for _, op := range c.history.Ops {
		if op.Txn == nil || !errors.Is(op.Err, kv.ErrKeyNotFound) {
			continue
		}
		if !c.everMissing(op) {
			return errors.New("refused although no key was missing\n" + op.String())
		}
	}
	return nil
}

// everMissing reports whether a key was missing in one of the states in which a
// transaction may have been evaluated.
func (c *checker) everMissing(op *Op) bool {
	floor, ceiling := c.floors[op], c.ceiling(op)
	at := floor
	for i := 0; ; i++ {
		v := &view{model: c.model, at: at, rev: at + 1}
		if v.run(op.Txn); v.missing {
			return true
		}
		for i < len(c.history.Commits) && c.history.Commits[i].Revision <= at {
			i++
		}
		if i == len(c.history.Commits) || c.history.Commits[i].Revision > ceiling {
			return false
		}
		at = c.history.Commits[i].Revision
	}
}

// ceiling returns an upper bound on the store's revision at the end of an operation:
// the lowest revision in an answer to an operation that began later.
func (c *checker) ceiling(op *Op) kv.Revision {
	ceiling := kv.RevisionMax
	for _, other := range c.history.Ops {
		later := other.Outcome() == Done && other.Begin > op.End && op.End > 0
		if later && (other.Txn != nil || other.Range != nil && !other.Range.Serializable) {
			ceiling = min(ceiling, other.Revision())
		}
	}
	return ceiling
}
