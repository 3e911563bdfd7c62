package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Check checks a history against the store's promises, in the order of the revisions
// (the numbers are the design's invariants):
//
//   - no two commits share a revision (1), and a commit over several shards has all its
//     parts;
//   - every answered transaction read and wrote what the reference model does at its
//     revision, its compares were decided right, and the replicas hold its writes: no
//     acknowledged write is lost (2, 3);
//   - every other commit belongs to one operation of unknown outcome; refused
//     operations never happened;
//   - an operation that began after another's end has a higher revision, or if it
//     reads, no lower one (2);
//   - every read shows exactly the state at its revision, over all shards (2, 7).
//
// With dense, revisions also have no gap: the run had no faults, or there is one shard,
// whose log alone assigns them.
func (h *History) Check(dense bool) error {
	c := &checker{history: h, claims: map[kv.Revision]*Op{}}
	return c.run(dense)
}

// checker checks one history.
type checker struct {
	history *History
	model   *model
	commits map[kv.Revision]*Commit
	// claims maps each commit to the operation that made it.
	claims map[kv.Revision]*Op
	// floors holds, for each operation, the highest revision in any answer before it
	// began.
	floors map[*Op]kv.Revision
	// ends are the revisions that deleted the keys of ended leases.
	ends map[kv.LeaseID]kv.Revision
	// told has the highest revisions in answers, in order, to check watches.
	told []told
}

func (c *checker) run(dense bool) error {
	if err := c.index(); err != nil {
		return err
	}
	c.findFloors()
	for _, op := range c.history.Ops {
		if op.Outcome() != Done || op.Txn == nil && op.Range == nil {
			continue
		}
		if err := c.checkOp(op); err != nil {
			return fmt.Errorf("%w\n%v", err, op)
		}
	}
	c.findEnds()
	if err := c.explainRest(); err != nil {
		return err
	}
	if err := c.checkRefusals(); err != nil {
		return err
	}
	if err := c.checkCompactions(); err != nil {
		return err
	}
	if err := c.checkLeases(); err != nil {
		return err
	}
	if err := c.checkAlarms(); err != nil {
		return err
	}
	if err := c.checkRecords(); err != nil {
		return err
	}
	if err := c.checkWatches(); err != nil {
		return err
	}
	if dense {
		return c.checkGaps()
	}
	return nil
}

// index checks the commits alone, and builds the model from them.
func (c *checker) index() error {
	list, err := join(c.history.Commits)
	if err != nil {
		return err
	}
	c.history.Commits = list
	c.commits = map[kv.Revision]*Commit{}
	last := kv.FirstRevision
	for i := range list {
		if list[i].Revision <= last {
			return fmt.Errorf("revision %v in %v goes back, after %v",
				list[i].Revision, list[i].Shard, last)
		}
		last = list[i].Revision
		c.commits[last] = &list[i]
	}
	c.model = newModel(list)
	return nil
}

// join merges the parts of a commit that several shards hold.
func join(parts []Commit) ([]Commit, error) {
	var list []Commit
	for _, part := range parts {
		last := len(list) - 1
		if last < 0 || list[last].Revision != part.Revision {
			part.Writes = slices.Clone(part.Writes)
			list = append(list, part)
			continue
		}
		list[last].Writes = append(list[last].Writes, part.Writes...)
	}
	for i := range list {
		writes := list[i].Writes
		slices.SortStableFunc(writes, func(a, b Write) int { return int(a.Sub) - int(b.Sub) })
		for sub := range writes {
			if int(writes[sub].Sub) != sub {
				return nil, fmt.Errorf("revision %v has no write %d, or two: it was used twice, "+
					"or a part of it is missing: %+v", list[i].Revision, sub, writes)
			}
		}
	}
	return list, nil
}

// findFloors fills floors, in the order of all beginnings and ends.
func (c *checker) findFloors() {
	type mark struct {
		order int
		op    *Op
	}
	var marks []mark
	for _, op := range c.history.Ops {
		marks = append(marks, mark{op.Begin, op})
		if op.Outcome() == Done {
			marks = append(marks, mark{op.End, op})
		}
	}
	slices.SortFunc(marks, func(a, b mark) int { return a.order - b.order })
	c.floors = map[*Op]kv.Revision{}
	floor := kv.FirstRevision
	for _, m := range marks {
		if m.order == m.op.Begin {
			c.floors[m.op] = floor
			continue
		}
		floor = max(floor, m.op.Revision())
	}
}

// checkOp checks an operation that was answered.
func (c *checker) checkOp(op *Op) error {
	rev, floor := op.Revision(), c.floors[op]
	if op.Range != nil {
		if rev < floor && !op.Range.Serializable {
			return fmt.Errorf("stale read: %v was told to somebody before it began", floor)
		}
		want := (&view{model: c.model, at: rev}).read(op.Range)
		want.Revision = rev
		return sameRange(want, op.RangeResponse)
	}
	if rev < floor {
		return fmt.Errorf("out of order: %v was told to somebody before it began", floor)
	}
	// Only its answer tells whether a transaction wrote: which of the two fits?
	asWriter := c.checkWriter(op)
	if asWriter == nil {
		return c.claim(op)
	}
	v := &view{model: c.model, at: rev}
	want := v.run(op.Txn)
	if len(v.writes) > 0 || v.missing {
		return asWriter
	}
	return sameTxn(op.Txn, want, op.TxnResponse)
}

// checkWriter checks a transaction as the author of the commit at its revision.
func (c *checker) checkWriter(op *Op) error {
	rev := op.Revision()
	v := &view{model: c.model, at: rev - 1, rev: rev}
	want := v.run(op.Txn)
	commit := c.commits[rev]
	if v.missing {
		return errors.New("it keeps what a missing key had")
	}
	if len(v.writes) == 0 {
		return errors.New("it writes nothing")
	}
	if commit == nil || !sameWrites(op, commit.Writes, v.writes) {
		held := "nothing"
		if commit != nil {
			held = describeWrites(rev, commit.Writes)
		}
		return fmt.Errorf("lost write: what it should have left, and what the replicas hold\n"+
			"  want %s\n  got  %s", describeWrites(rev, v.writes), held)
	}
	return sameTxn(op.Txn, want, op.TxnResponse)
}

// sameWrites reports whether a commit has the writes that a transaction should have
// made. A large range is deleted in parts, and keys that are put again meanwhile go
// first.
func sameWrites(op *Op, held, want []Write) bool {
	if op.Clears || op.Txn.DeletesRange() {
		held, want = byKey(held), byKey(want)
	}
	return slices.Equal(held, want)
}

// byKey returns writes with the positions that the order of their keys gives them.
func byKey(writes []Write) []Write {
	writes = slices.Clone(writes)
	slices.SortFunc(writes, func(a, b Write) int { return cmp.Compare(a.Key, b.Key) })
	for i := range writes {
		writes[i].Sub = uint32(i)
	}
	return writes
}

// claim assigns the commit at an operation's revision to the operation.
func (c *checker) claim(op *Op) error {
	rev := op.Revision()
	switch {
	case c.claims[rev] != nil:
		return fmt.Errorf("two operations have revision %v: also %v", rev, c.claims[rev])
	case c.floors[op] >= rev:
		return fmt.Errorf("out of order: %v was told to somebody before it began", c.floors[op])
	}
	c.claims[rev] = op
	return nil
}

// checkGaps checks that the revisions of writes follow one another. A bump may come in between:
// it gets its revision, or the next one if writes have overtaken it.
func (c *checker) checkGaps() error {
	next := kv.FirstRevision + 1
	for _, commit := range c.history.Commits {
		mayBump := func(op *Op) bool {
			return op.BumpTo != 0 && op.BumpTo < commit.Revision &&
				(op.Outcome() != Done || op.Revision() >= next)
		}
		if commit.Revision != next && !slices.ContainsFunc(c.history.Ops, mayBump) {
			return fmt.Errorf("a revision is skipped: %v follows %v", commit.Revision, next-1)
		}
		next = commit.Revision + 1
	}
	return nil
}
