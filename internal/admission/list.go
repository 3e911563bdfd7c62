package admission

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// ListWaitTimeouts is how long a list may queue, in request timeouts. Hundreds of clients may
	// list at once, and neither etcd's client nor curl retries a refusal.
	ListWaitTimeouts = 3
	// shortListKeys is the largest limit of a range that is no list. Lock recipes read such ranges.
	shortListKeys = 16
)

// KindOf returns Get for a range with few keys, and else List.
func KindOf(r *kv.RangeRequest) Kind {
	if r.IsPoint() || r.CountOnly || r.Limit > 0 && r.Limit <= shortListKeys {
		return Get
	}
	return List
}

// ForList returns a context in which a list waits for a full shard, and is not refused. Only the
// first page does, because the read holds memory from then on.
func ForList(ctx context.Context) context.Context {
	e := kv.Enclose(ctx)
	e.ListWaits, e.PagesWait = true, false
	return &e
}

// ForStream is ForList for a streamed range, of which every page waits.
func ForStream(ctx context.Context) context.Context {
	e := kv.Enclose(ctx)
	e.PagesWait = true
	return &e
}

// Waits reports whether a range waits for a full shard.
func Waits(ctx context.Context, r *kv.RangeRequest) bool {
	if r.IsPoint() {
		return false
	}
	e := kv.EnvelopeOf(ctx)
	return e.PagesWait || e.ListWaits && KindOf(r) == List && !kv.IsContinuation(ctx)
}
