package sim

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// floor is the system shard's compaction floor, which holds for the tenant.
func (c *tenant) floor() kv.Revision {
	if sys := c.leader(c.id); sys != nil {
		return sys.Compacted()
	}
	return 0
}

// swept reports whether all replicas know the tenant's floor, report a sweep up to it,
// and keep no history below it. A replica whose closed revision is still below the
// floor sweeps only up to that: it then has no history left, but perhaps old versions.
func (c *tenant) swept() bool {
	floor := c.floor()
	for _, s := range c.ownShards() {
		for _, r := range c.replicas(s.ID) {
			if r.Compacted() != floor || r.Load().Swept != floor {
				return false
			}
		}
		for _, id := range s.Nodes {
			if floor == 0 {
				continue
			}
			for range mvcc.History(c.nodes[id].engine, s.ID, 0, floor) {
				return false
			}
		}
	}
	return true
}

// checkSwept checks that a replica holds only the versions visible at the floor or
// above, and only their history.
func (c *tenant) checkSwept(e engine.Reader, s placement.Shard) error {
	floor := c.floor()
	want := map[string]bool{}
	seen := map[string]string{} // the version visible at the floor, by key
	for _, commit := range c.history.Commits {
		for _, w := range commit.Writes {
			if !s.Range.Contains([]byte(w.Key)) {
				continue
			}
			at := string(keyspace.VersionKey(nil, []byte(w.Key), commit.Revision))
			if commit.Revision <= floor {
				delete(want, seen[w.Key])
				seen[w.Key] = at
			}
			if !w.Tombstone || commit.Revision >= floor {
				want[at] = true
			}
		}
	}
	span := keyspace.VersionSpan(s.Range)
	it, err := e.NewIter(span.Start, span.End)
	if err != nil {
		return err
	}
	for on := it.First(); on; on = it.Next() {
		if !want[string(it.Key())] {
			err = errors.Join(err, fmt.Errorf("%v at floor %v: version %q should have been swept",
				s.ID, floor, it.Key()))
		}
		delete(want, string(it.Key()))
	}
	for key := range want {
		err = errors.Join(err, fmt.Errorf("%v at floor %v: version %q was swept", s.ID, floor, key))
	}
	return errors.Join(err, it.Error(), it.Close())
}
