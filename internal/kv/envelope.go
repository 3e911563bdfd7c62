package kv

import "context"

// Envelope has what the layers of a node know about a request, beside the request itself. It is a
// context, and one value of the contexts that derive from it. So a layer finds its field in one
// step, and a request that uses no feature has no value for it.
type Envelope struct {
	context.Context
	Origin Origin
	// These have the types of the packages that set them: Conn and Account are admission's, Session
	// is auth's, and Measurement is meter's. Each may be nil.
	Conn, Account, Session, Measurement any

	mapVersion     uint64
	isContinuation bool
	// ListWaits is set if the first page of a list waits for a full shard, PagesWait if all do.
	ListWaits, PagesWait bool
}

// Origin is where a request comes from.
type Origin struct {
	// Address and CommonName are those of a client's connection.
	Address, CommonName string
	// IsNode is set if the node makes the request on its own behalf.
	IsNode bool
}

type envelopeKey struct{}

var noEnvelope Envelope

// Value implements context.Context.
func (e *Envelope) Value(key any) any {
	if _, ok := key.(envelopeKey); ok {
		return e
	}
	return e.Context.Value(key)
}

// EnvelopeOf returns the envelope in ctx, or an empty one. The caller must not change it.
func EnvelopeOf(ctx context.Context) *Envelope {
	if e, ok := ctx.Value(envelopeKey{}).(*Envelope); ok {
		return e
	}
	return &noEnvelope
}

// Enclose returns a copy of the envelope in ctx, whose parent is ctx. The caller sets its fields
// before it uses the copy as a context.
func Enclose(ctx context.Context) Envelope {
	e := *EnvelopeOf(ctx)
	e.Context = ctx
	return e
}

// WithRoute returns the context for a request whose tenant was chosen by a version of the shard
// map. If a later version may choose another, the request fails with ErrRerouted. The caller runs
// Route, and so takes the detours of the layers below.
func WithRoute(ctx context.Context, mapVersion uint64) context.Context {
	e := Enclose(ctx)
	e.mapVersion = mapVersion
	return &e
}

// RouteOf returns the version from WithRoute, or 0.
func RouteOf(ctx context.Context) uint64 { return EnvelopeOf(ctx).mapVersion }

// WithContinuation returns a context for requests that continue an admitted one, such
// as the next pages of a range. An overloaded store refuses new requests, but not
// these: the work on the earlier pages would be lost, and the client would start again.
func WithContinuation(ctx context.Context) context.Context {
	e := Enclose(ctx)
	e.isContinuation = true
	return &e
}

// IsContinuation reports whether a context is from WithContinuation.
func IsContinuation(ctx context.Context) bool { return EnvelopeOf(ctx).isContinuation }
