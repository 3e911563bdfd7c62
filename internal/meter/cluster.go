package meter

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Cluster passes questions between nodes, over their peer connections. It needs no quorum, and
// checks no permissions.
type Cluster interface {
	// Answer makes f answer the questions on a topic. f must be quick, and safe for concurrent use.
	Answer(topic string, f func(query []byte) []byte)
	// AskAll returns the answer of each node, this one's first, within about a second.
	AskAll(ctx context.Context, topic string, query []byte) []Answer
}

// Answer is the answer of a node, or why there is none.
type Answer struct {
	Node kv.NodeID
	Name string
	Data []byte
	Err  error
}

// Viewer is the one who asks for a report. The zero Viewer sees everything.
type Viewer struct {
	// User sees only their own requests, and only those that overlap Keys: the name may have
	// belonged to somebody else.
	User   string
	Keys   kv.RangeSet
	Tenant kv.ShardID
	// Chosen keeps a viewer without a User to the requests in Tenant.
	Chosen bool
	// Holder is the only one that the viewer sees, with a User or with Chosen.
	Holder string
}

func (v Viewer) sees(keys kv.Range) bool { return v.User == "" || v.Keys.Overlaps(keys) }

// Scope says what a report leaves out.
type Scope struct {
	// Partial means that a node has not answered.
	Partial bool `json:"partial"`
	// OnlyUser is set if the report has only the requests of this user.
	OnlyUser string `json:"only_user,omitempty"`
}

// Source is a node that was asked for a report.
type Source struct {
	ID   kv.NodeID `json:"id"`
	Name string    `json:"name"`
	// Error says why its requests are missing.
	Error string `json:"error,omitempty"`
}

// question is a query on behalf of a user, or "" for all.
type question[Q any] struct {
	User   string     `json:"user"`
	Tenant kv.ShardID `json:"tenant,omitempty"`
	Chosen bool       `json:"chosen,omitempty"`
	Holder string     `json:"holder,omitempty"`
	Query  Q          `json:"query"`
}

// made reports whether the requests of a user in a tenant are the viewer's to see.
func (v Viewer) made(user string, tenant kv.ShardID) bool {
	if v.User == "" {
		return !v.Chosen || v.Tenant == tenant
	}
	return v.User == user && v.Tenant == tenant
}

func answerJSON[Q, A any](c Cluster, topic string, f func(Viewer, Q) A) {
	c.Answer(topic, func(data []byte) []byte {
		var q question[Q]
		if json.Unmarshal(data, &q) != nil {
			return nil // the asking node reports that it can't read this
		}
		v := Viewer{User: q.User, Tenant: q.Tenant, Chosen: q.Chosen, Holder: q.Holder}
		return encode(f(v, q.Query))
	})
}

// gather asks all nodes, and passes their answers to take in the order of their IDs. The answer
// of a Source with an error is empty.
func gather[Q, A any](
	ctx context.Context, c Cluster, topic string, v Viewer, query Q, take func(Source, *A),
) Scope {
	scope := Scope{OnlyUser: v.User}
	asked := question[Q]{v.User, v.Tenant, v.Chosen, v.Holder, query}
	answers := c.AskAll(ctx, topic, encode(asked))
	slices.SortFunc(answers, func(a, b Answer) int { return cmp.Compare(a.Node, b.Node) })
	for _, a := range answers {
		from, answer := Source{ID: a.Node, Name: a.Name}, new(A)
		if err := cmp.Or(a.Err, json.Unmarshal(a.Data, answer)); err != nil {
			from.Error, scope.Partial, answer = err.Error(), true, new(A)
		}
		take(from, answer)
	}
	return scope
}

func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err) // finite numbers and strings always have a JSON form
	}
	return data
}
