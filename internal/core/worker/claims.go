package worker

import (
	"cmp"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Claims has the snapshots that a node has accepted, and not yet installed. The engine does not
// show their keys, so all workers of a node share one Claims. The zero value is ready for
// concurrent use.
type Claims struct {
	mu   sync.Mutex
	held []*claim
}

// claim is a snapshot that keeps others with its keys out, until it is committed or aborted.
type claim struct {
	engine.Ingest
	claims *Claims
	engine engine.Engine
	desc   placement.Descriptor
}

// take claims the keys of a snapshot, or returns kv.ErrConflict.
func (cs *Claims) take(
	e engine.Engine, desc placement.Descriptor, in engine.Ingest,
) (*claim, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, other := range cs.held {
		if shareKeys(&other.desc, &desc) {
			return nil, errOverlap(other.desc.Shard, desc.Shard)
		}
	}
	c := &claim{Ingest: in, claims: cs, engine: e, desc: desc}
	cs.held = append(cs.held, c)
	return c, nil
}

func shareKeys(a, b *placement.Descriptor) bool {
	return a.Shard != b.Shard && !a.Shard.IsSystem() && !b.Shard.IsSystem() &&
		a.Range().Overlaps(b.Range())
}

func errOverlap(here, arriving kv.ShardID) error {
	return kv.Because(kv.ErrConflict, "shard %d has some of the keys of %d here",
		uint32(here), uint32(arriving))
}

// Commit installs the snapshot. An overlap is a broken invariant by now: the error stops the node,
// and the engine is unchanged.
func (c *claim) Commit() error {
	defer c.release()
	if other, err := replica.Overlapping(c.engine, &c.desc); other != 0 || err != nil {
		return cmp.Or(err, errOverlap(other, c.desc.Shard))
	}
	return c.Ingest.Commit()
}

func (c *claim) Abort() error {
	c.release()
	return c.Ingest.Abort()
}

func (c *claim) release() {
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	c.claims.held = slices.DeleteFunc(c.claims.held, func(held *claim) bool { return held == c })
}
