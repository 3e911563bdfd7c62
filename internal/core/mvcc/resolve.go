package mvcc

import "github.com/miruvor/miruvor/internal/kv"

// Resolve replaces provisional revisions in the writes and the response by real ones,
// if number knows them; the others stay for the next call. It costs nothing when none
// are left.
func (e *Evaluation) Resolve(number func(seq uint64) (rev kv.Revision, known bool)) {
	if !e.unnumbered {
		return
	}
	r := resolver{number: number}
	for i := range e.Writes {
		r.revision(&e.Writes[i].Create)
	}
	r.results(e.Response.Results)
	e.unnumbered = r.left
}

// SetRevision sets the revisions of the response and of nested ones. rev is the
// transaction's own revision, or if it wrote nothing, the revision that it read. Reads
// before the transaction's first write get rev-1. It is called once.
func (e *Evaluation) SetRevision(rev kv.Revision) {
	before := rev
	if len(e.Writes) > 0 {
		before = rev - 1
	}
	e.Response.Revision = rev
	e.setRevisions(e.Response.Results, before, rev)
}

func (e *Evaluation) setRevisions(results []kv.Result, before, after kv.Revision) {
	set := func(rev *kv.Revision) {
		if *rev == e.own && e.own != 0 {
			*rev = after
			return
		}
		*rev = before
	}
	for i := range results {
		switch result := &results[i]; {
		case result.Range != nil:
			set(&result.Range.Revision)
		case result.Txn != nil:
			set(&result.Txn.Revision)
			e.setRevisions(result.Txn.Results, before, after)
		}
	}
}

// resolver visits every field that may have a provisional revision.
type resolver struct {
	number func(seq uint64) (kv.Revision, bool)
	// left is set if number did not know a revision.
	left bool
}

func (r *resolver) revision(rev *kv.Revision) {
	if !IsProvisional(*rev) {
		return
	}
	number, known := r.number(ProvisionalSeq(*rev))
	if !known {
		r.left = true
		return
	}
	*rev = number
}

func (r *resolver) keyValue(v *kv.KeyValue) {
	r.revision(&v.CreateRevision)
	r.revision(&v.ModRevision)
}

func (r *resolver) keyValues(vs []kv.KeyValue) {
	for i := range vs {
		r.keyValue(&vs[i])
	}
}

func (r *resolver) results(results []kv.Result) {
	for i := range results {
		switch result := &results[i]; {
		case result.Range != nil:
			r.keyValues(result.Range.KVs)
		case result.Put != nil && result.Put.Prev != nil:
			r.keyValue(result.Put.Prev)
		case result.Delete != nil:
			r.keyValues(result.Delete.Prev)
		case result.Txn != nil:
			r.results(result.Txn.Results)
		}
	}
}
