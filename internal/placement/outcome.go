package placement

import "context"

// Outcome says what a request to split, merge or move a shard has done to the map. It is valid
// once the request has succeeded.
type Outcome struct {
	// Unchanged says that the cluster's map had the change already, made or planned. Of
	// concurrent requests for one change, all but one are unchanged.
	Unchanged bool
}

type outcomeKey struct{}

// WithOutcome returns a context for one request of kv.NodeAdmin, and the Outcome that a node
// fills before it answers.
func WithOutcome(ctx context.Context) (context.Context, *Outcome) {
	o := new(Outcome)
	return context.WithValue(ctx, outcomeKey{}, o), o
}

// SetOutcome fills the Outcome of a request, if its caller has asked for one.
func SetOutcome(ctx context.Context, outcome Outcome) {
	if o, ok := ctx.Value(outcomeKey{}).(*Outcome); ok {
		*o = outcome
	}
}
