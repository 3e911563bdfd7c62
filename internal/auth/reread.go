package auth

import (
	"bytes"
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// rereadInterval is the time between two reads of the whole record. A poll only compares versions.
const rereadInterval = 15 * time.Second

// rereadRegularly calls reread until ctx ends.
func (k *Keeper) rereadRegularly(ctx context.Context) {
	for {
		select {
		case <-time.After(rereadInterval):
			k.reread(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// reread replaces a view that the system shard contradicts. It came from a replica that differed
// from the majority, and would outlast its rebuild.
func (k *Keeper) reread(ctx context.Context) {
	old, begun := k.known.Load(), time.Now()
	if old == nil || old.version == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, k.policy.Timers.Beyond(pollTimeout))
	defer cancel()
	r, err := k.records.Record(ctx, kv.RecordAuth, 0)
	if err != nil || r.Version == 0 || r.Version > old.version ||
		r.Version == old.version && bytes.Equal(r.Data, old.data) {
		return
	}
	select {
	case k.installing <- struct{}{}:
		defer func() { <-k.installing }()
	case <-ctx.Done():
		return
	}
	current := k.known.Load()
	if next, err := k.newView(r); err == nil && current.version == old.version {
		k.log.Warn("replaces its users and roles, which differ from those of the system shard")
		next.confirmed, next.since, next.fetch = begun, time.Now(), current.fetch
		k.install(next)
	}
}
