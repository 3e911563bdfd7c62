package sim

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// explainRest assigns every commit that no answered operation made to an operation of
// unknown outcome with the same writes, each to one commit only.
func (c *checker) explainRest() error {
	m := matching{checker: c, taken: map[*Op]kv.Revision{}}
	for i := range c.history.Commits {
		commit := &c.history.Commits[i]
		if c.claims[commit.Revision] != nil || c.endsLease(commit) {
			continue
		}
		if !m.place(commit, map[*Op]bool{}) {
			return fmt.Errorf("commit %v in %v is of no operation, or of one that was answered "+
				"otherwise, refused, or made another: %+v",
				commit.Revision, commit.Shard, commit.Writes)
		}
	}
	return nil
}

// matching assigns operations to commits, each to one. It reassigns others to find an
// operation for a commit (augmenting paths).
type matching struct {
	*checker
	taken map[*Op]kv.Revision
}

func (m *matching) place(commit *Commit, tried map[*Op]bool) bool {
	for _, op := range m.history.Ops {
		if tried[op] || !m.fits(op, commit) {
			continue
		}
		tried[op] = true
		other, ok := m.taken[op]
		if !ok || m.place(m.commits[other], tried) {
			m.taken[op] = commit.Revision
			return true
		}
	}
	return false
}

// fits reports whether an operation may have made a commit.
func (c *checker) fits(op *Op, commit *Commit) bool {
	if op.Txn == nil || op.Outcome() != Unknown || c.floors[op] >= commit.Revision {
		return false
	}
	v := &view{model: c.model, at: commit.Revision - 1, rev: commit.Revision}
	v.run(op.Txn)
	return !v.missing && sameWrites(op, commit.Writes, v.writes)
}

// sameTxn compares answers to a transaction, except for the revision, which is checked
// elsewhere.
func sameTxn(req *kv.TxnRequest, want, got *kv.TxnResponse) error {
	if want.Succeeded != got.Succeeded || len(want.Results) != len(got.Results) {
		return fmt.Errorf("wrong outcome: the compares say %v", want.Succeeded)
	}
	ops := req.Success
	if !want.Succeeded {
		ops = req.Failure
	}
	for i, op := range ops {
		if err := sameResult(op, &want.Results[i], &got.Results[i]); err != nil {
			return fmt.Errorf("result %d: %w", i, err)
		}
	}
	return nil
}

func sameResult(op kv.Op, want, got *kv.Result) error {
	switch {
	case want.Put != nil && got.Put != nil:
		if want.Put.Version != got.Put.Version || !samePair(want.Put.Prev, got.Put.Prev) {
			return differ("put", want, got)
		}
		return nil
	case want.Delete != nil && got.Delete != nil:
		if want.Delete.Deleted != got.Delete.Deleted ||
			!slices.EqualFunc(want.Delete.Prev, got.Delete.Prev, equalPairs) {
			return differ("delete", want, got)
		}
		return nil
	case want.Range != nil && got.Range != nil:
		return sameRange(used(op.Range, want.Range), used(op.Range, got.Range))
	case want.Txn != nil && got.Txn != nil:
		return sameTxn(op.Txn, want.Txn, got.Txn)
	}
	return differ("kind of result", want, got)
}

// differ returns an error with the wanted result, and below it the actual one.
func differ(what string, want, got *kv.Result) error {
	return fmt.Errorf("wrong %s\n  want %s\n  got  %s", what, describeResult(want),
		describeResult(got))
}

// sameRange compares answers to a range.
func sameRange(want, got *kv.RangeResponse) error {
	if want.Revision == got.Revision && want.More == got.More && want.Count == got.Count &&
		slices.EqualFunc(want.KVs, got.KVs, equalPairs) {
		return nil
	}
	return fmt.Errorf("wrong read\n  want %s\n  got  %s", describeRangeResponse(want),
		describeRangeResponse(got))
}

func samePair(a, b *kv.KeyValue) bool {
	if a == nil || b == nil {
		return a == b
	}
	return equalPairs(*a, *b)
}

func equalPairs(a, b kv.KeyValue) bool {
	return string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value) &&
		a.CreateRevision == b.CreateRevision && a.ModRevision == b.ModRevision &&
		a.Version == b.Version && a.Lease == b.Lease
}
