package etcdimport

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

// Action is what an import does to a key of the target.
type Action string

// The actions.
const (
	Create  Action = "create"
	Replace Action = "replace"
	Delete  Action = "delete"
)

// Difference is a key that an import would change.
type Difference struct {
	Action Action
	Key    []byte
	// ModRevision is that of the target's version, which would be lost. It is 0 with Create.
	ModRevision kv.Revision
}

// Preview visits the keys that Import would change now, those of each tenant in order. It writes
// nothing. It returns the errors with which Import would refuse to begin, those of either side, and
// those of visit.
func Preview(ctx context.Context, o Options, visit func(Difference) error) error {
	all, err := newJobs(ctx, &o)
	if err == nil {
		err = all.checkRest(ctx, (*job).ignoreMark)
	}
	if err != nil {
		return err
	}
	return all.inTurn(ctx, func(j *job, ctx context.Context) error { return j.preview(ctx, visit) })
}

// ignoreMark is dropMark without a write.
func (j *job) ignoreMark(context.Context) error {
	j.target.ignoresMark = true
	return nil
}

func (j *job) preview(ctx context.Context, visit func(Difference) error) error {
	at, _, err := j.inspect(ctx)
	if err != nil {
		return err
	}
	for p, err := range merge(j.source.scan(ctx, at.revision, nil), j.target.scan(ctx, nil)) {
		switch {
		case err != nil, p.same():
		case p.target == nil:
			err = visit(Difference{Create, p.key(), 0})
		case p.source == nil:
			err = visit(Difference{Delete, p.key(), p.target.ModRevision})
		default:
			err = visit(Difference{Replace, p.key(), p.target.ModRevision})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
