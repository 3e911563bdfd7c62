package repair

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// checkedShard is a shard with metadata in the engine.
type checkedShard struct {
	id   kv.ShardID
	desc placement.Descriptor
	// tenant is its name in the map, if any.
	tenant string
	// described is true if desc could be read, readable if applied could.
	described, readable bool
	applied             keyspace.Applied
	compacted           kv.Revision
	// givenUp is true if a split gave keys to another shard, and some of their history
	// and leases are still here.
	givenUp bool
	// taken is true if a merge gave the keys to another shard. uncopied is true if this
	// shard still has a part of their history and leases.
	taken, uncopied bool
	// leaseStates are the leases that keys may be attached to.
	leaseStates map[kv.LeaseID]bool
	// granted has the leases of which it has the record.
	granted map[kv.LeaseID]bool
	// hasMode means that it has followed another cluster, or was fenced.
	hasMode bool
	// copying means that it has only the beginning of another cluster's snapshot.
	copying bool
}

// isEmpty reports whether the replica waits for its first snapshot. It can only vote.
func (s *checkedShard) isEmpty() bool {
	return s.described && s.readable && s.desc.Range().Empty() && s.applied.Index == 0
}

func (s *checkedShard) where() string {
	if s.tenant != "" {
		return fmt.Sprintf("shard %v of tenant %s", s.id, s.tenant)
	}
	return fmt.Sprintf("shard %v", s.id)
}

// findShards reads all metadata.
func (c *checker) findShards() error {
	unborn := map[kv.ShardID]bool{} // children of splits, whose IDs are above their parents'
	m, _ := NewestMap(c.engine)     // only for names; checkMap reports damage
	return c.eachKey(keyspace.SpaceMeta, func(key, value []byte) error {
		id, kind, suffix, err := keyspace.ParseMetaKey(key)
		if err != nil {
			return c.report(keyName(key), "%v", err)
		}
		if kind == keyspace.KindInherited || kind == keyspace.KindLease && unborn[id] {
			return nil // the shard has not begun yet
		}
		if n := len(c.shards); n == 0 || c.shards[n-1].id != id {
			c.shards = append(c.shards, &checkedShard{
				id: id, tenant: m.TenantName(id),
				leaseStates: map[kv.LeaseID]bool{}, granted: map[kv.LeaseID]bool{},
			})
		}
		s := c.shards[len(c.shards)-1]
		if err := s.take(kind, suffix, value); err != nil {
			return c.report(s.where(), "metadata %q: %v", kind, err)
		}
		if split := s.desc.Split; split != nil {
			unborn[split.Child] = true
		}
		return nil
	})
}

// take reads one entry of the shard's metadata.
func (s *checkedShard) take(kind keyspace.Kind, suffix, value []byte) (err error) {
	var at keyspace.Applied
	switch kind {
	case keyspace.KindApplied:
		s.applied, err = keyspace.ParseApplied(value)
		s.readable = err == nil
	case keyspace.KindDescriptor:
		s.desc, err = placement.DecodeDescriptor(value)
		s.described = err == nil
	case keyspace.KindCompacted:
		at, err = keyspace.ParseApplied(value)
		s.compacted = at.Revision
	case keyspace.KindOracle:
		_, err = keyspace.ParseApplied(value)
	case keyspace.KindAlarms:
		_, err = keyspace.ParseAlarms(value)
		err = cmp.Or(err, systemOnly(s.id.IsSystem()))
	case keyspace.KindRecord:
		_, err = keyspace.ParseRecord(value)
		return cmp.Or(err, systemOnly(s.id.IsSystem()))
	case keyspace.KindMode:
		s.hasMode = true
		s.copying, err = replica.IsCopying(value)
	case keyspace.KindStaged:
		return nil
	case keyspace.KindGivenUp:
		s.givenUp = true
	case keyspace.KindTaken:
		s.taken, s.uncopied = true, len(value) == 1 && value[0] == 0
	case keyspace.KindMap, keyspace.KindRegistry:
		return systemOnly(s.id == kv.SystemShard)
	case keyspace.KindLease:
		return s.takeLease(kind, suffix, value)
	case keyspace.KindGranted:
		if err := systemOnly(s.id.IsTenant()); err != nil {
			return err
		}
		return s.takeLease(kind, suffix, value)
	case keyspace.KindPrepare, keyspace.KindOutcome, keyspace.KindClearing:
		return checkTxnSuffix(suffix)
	default:
		return fmt.Errorf("%w: unknown kind", kv.ErrCorrupt)
	}
	if err == nil && len(suffix) > 0 {
		err = fmt.Errorf("%w: the key goes on after its end", kv.ErrCorrupt)
	}
	return err
}

// checkTxnSuffix checks the id of a transaction over shards in a key.
func checkTxnSuffix(suffix []byte) error {
	const idBytes = 16
	if len(suffix) != idBytes {
		return fmt.Errorf("%w: a transaction's id of %d bytes", kv.ErrCorrupt, len(suffix))
	}
	return nil
}

func systemOnly(isSystem bool) error {
	if !isSystem {
		return fmt.Errorf("%w: it belongs to the system shard alone", kv.ErrCorrupt)
	}
	return nil
}

// checkPlaces checks that each shard is whole, belongs to this node and overlaps no
// other.
func (c *checker) checkPlaces() error {
	for _, s := range c.shards {
		if err := c.checkPlace(s); err != nil {
			return err
		}
	}
	data := slices.DeleteFunc(c.dataShards(), func(s *checkedShard) bool { return s.id.IsTenant() })
	for i := 1; i < len(data); i++ {
		a, b := data[i-1], data[i]
		if a.desc.End == nil || bytes.Compare(a.desc.End, b.desc.Start) > 0 {
			err := c.report(b.where(), "its range %v overlaps %v of shard %v",
				b.desc.Range(), a.desc.Range(), a.id)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *checker) checkPlace(s *checkedShard) error {
	switch {
	case !s.described:
		return c.report(s.where(), "it has metadata, but no descriptor that can be read")
	case s.desc.Shard != s.id:
		return c.report(s.where(), "its descriptor is that of shard %v", s.desc.Shard)
	case s.isEmpty():
		return nil
	case s.desc.Range().Empty():
		return c.report(s.where(), "its range %v is empty", s.desc.Range())
	case !s.readable:
		return c.report(s.where(), "it has no applied state that can be read")
	case c.identity == nil:
		return c.report(s.where(), "orphaned: the node has no identity")
	}
	self, ok := s.desc.On(c.identity.Node)
	moves := s.desc.MapVersion > 0 // then the node may have stopped amid a move
	switch {
	case !ok && moves:
		return nil
	case !ok:
		return c.report(s.where(), "orphaned: its descriptor names no replica on %v, only %v",
			c.identity.Node, s.desc.Replicas)
	case self.Incarnation != c.identity.ReplicaIncarnation():
		return c.report(s.where(), "orphaned: replica %d on %v belongs to the directory %v, "+
			"this one is %v", self.ID, c.identity.Node, self.Incarnation,
			c.identity.ReplicaIncarnation())
	case !slices.Contains(s.desc.Nodes, c.identity.Node) && !moves:
		return c.report(s.where(), "orphaned: it is placed on %v, not on %v",
			s.desc.Nodes, c.identity.Node)
	}
	return nil
}

// dataShards returns the shards that have a range of keys, in key order.
func (c *checker) dataShards() []*checkedShard {
	var list []*checkedShard
	for _, s := range c.shards {
		if s.described && !s.isEmpty() && s.id != kv.SystemShard && !s.taken {
			list = append(list, s)
		}
	}
	slices.SortStableFunc(list, func(a, b *checkedShard) int {
		return cmp.Or(bytes.Compare(a.desc.Start, b.desc.Start), cmp.Compare(a.id, b.id))
	})
	return list
}

// checkMap compares the shard map, which replicas of the system shard store, with the
// shards.
func (c *checker) checkMap() error {
	const where = "shard map"
	m, err := placement.LoadMap(c.engine)
	switch {
	case errors.Is(err, engine.ErrNotFound):
		if len(c.shards) > 0 && c.shards[0].id == kv.SystemShard {
			return c.report(where, "the system shard is here, but not its map")
		}
		return nil
	case err != nil:
		return c.damaged(where, err)
	}
	entries, holds := m.ByID(), map[kv.ShardID]bool{}
	for _, s := range c.shards {
		holds[s.id] = true
		if m.MergedShard(s.id) != nil {
			continue // the node has yet to delete it
		}
		moves := len(m.Nodes) > 0 || s.desc.MapVersion > m.Version()
		if err := c.checkEntry(s, entries[s.id], moves); err != nil {
			return err
		}
	}
	if len(m.Nodes) > 0 {
		return nil // replicas move between nodes
	}
	if c.identity == nil || c.identity.Role != wire.RoleFounder || c.identity.WasSetAside() {
		return nil // replicas may still be missing, also after PutBack
	}
	for _, entry := range append([]placement.Shard{m.System}, m.Shards...) {
		missing := slices.Contains(entry.Nodes, c.identity.Node) && !holds[entry.ID] &&
			!c.wasRemoved(entry.ID) // by a map that this copy of the system shard lacks
		if missing && entry.Parent == kv.SystemShard { // another may have been split off elsewhere
			err := c.report(where, "it places shard %v here, but there is nothing of it", entry.ID)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkEntry compares a shard with its entry in the map, nil if there is none. moves
// says that replicas may move between nodes.
func (c *checker) checkEntry(s *checkedShard, entry *placement.Shard, moves bool) error {
	switch {
	case !s.described, s.isEmpty():
		return nil
	case entry == nil && s.desc.RangeEpoch > 1:
		return nil // it was split off, and the map does not know it yet
	case entry == nil && s.id.IsTenant():
		return nil // it is newer than this map, or the node has yet to delete it
	case entry == nil:
		return c.report(s.where(), "orphaned: the shard map does not have it")
	case !moves && c.identity != nil && !slices.Contains(entry.Nodes, c.identity.Node):
		return c.report(s.where(), "orphaned: the shard map places it on %v, not on %v",
			entry.Nodes, c.identity.Node)
	case entry.Epoch == s.desc.RangeEpoch && !sameRange(entry.Range, s.desc.Range()):
		return c.report(s.where(), "it holds %v, but %v by the shard map, both at epoch %d",
			s.desc.Range(), entry.Range, entry.Epoch)
	}
	return nil
}

func sameRange(a, b kv.Range) bool {
	return bytes.Equal(a.Start, b.Start) && bytes.Equal(a.End, b.End) &&
		(a.End == nil) == (b.End == nil)
}

// checkShards checks the data of each shard.
func (c *checker) checkShards() error {
	for _, s := range c.dataShards() {
		if !s.readable || c.isBeingMerged(s) || s.copying {
			continue
		}
		own := mvcc.ReaderOf(s.id, c.engine)
		for p, err := range mvcc.Check(own, s.id, s.desc.Range(), s.compacted) {
			if err != nil {
				return err
			}
			if s.givenUp && p.Key != nil && !s.desc.Range().Contains(p.Key) {
				continue
			}
			if err := c.report(s.where(), "%v", p); err != nil {
				return err
			}
		}
		if err := c.checkNewest(s); err != nil {
			return err
		}
		if err := c.checkLeases(s); err != nil {
			return err
		}
	}
	return nil
}

// isBeingMerged reports whether a part of the shard's history and leases is still
// stored with the shard that it absorbs.
func (c *checker) isBeingMerged(s *checkedShard) bool {
	return s.desc.HasTaken() && slices.ContainsFunc(c.shards, func(o *checkedShard) bool {
		return o.id == s.desc.Merge.With && o.uncopied
	})
}

// checkNewest checks that no change is newer than the applied revision.
func (c *checker) checkNewest(s *checkedShard) error {
	after := keyspace.HistorySpan(s.id, s.applied.Revision+1, 0)
	return c.eachIn(after, func(key, _ []byte) error {
		_, rev, _, err := keyspace.ParseHistoryKey(key)
		if err != nil {
			return nil // mvcc.Check has reported it
		}
		return c.report(s.where(), "the history goes to %v, but only %v is applied",
			rev, s.applied.Revision)
	})
}

// eachKey visits the pairs of a space in order.
func (c *checker) eachKey(space keyspace.Space, visit func(key, value []byte) error) error {
	return c.eachIn(keyspace.Span{Start: []byte{byte(space)}, End: []byte{byte(space) + 1}}, visit)
}

// eachIn visits the pairs of a span in order.
func (c *checker) eachIn(span keyspace.Span, visit func(key, value []byte) error) error {
	it, err := c.engine.NewIter(span.Start, span.End)
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = visit(it.Key(), it.Value())
	}
	return errors.Join(err, it.Error(), it.Close())
}

// keyName returns the name of an engine key for a problem.
func keyName(key []byte) string { return "engine key " + hex.EncodeToString(key) }

// takeLease reads the shard's metadata of a lease.
func (s *checkedShard) takeLease(kind keyspace.Kind, suffix, value []byte) error {
	id, err := keyspace.ParseLeaseMetaSuffix(suffix)
	if err != nil {
		return err
	}
	if s.id.IsSystem() && kind == keyspace.LeaseRecordKind(s.id) {
		s.granted[id] = true
		_, err = keyspace.ParseLeaseRecord(value)
		return err
	}
	s.leaseStates[id] = true
	_, err = keyspace.ParseLeaseState(value)
	return err
}

// checkLeases checks that keys are attached only to leases in the shard's metadata: no
// other lease would ever delete them.
func (c *checker) checkLeases(s *checkedShard) error {
	if c.mayHaveReplayed(s) {
		return nil
	}
	last := kv.LeaseID(0)
	return c.eachIn(keyspace.LeaseIndexSpans(s.id), func(key, _ []byte) error {
		_, id, user, err := keyspace.ParseLeaseIndexKey(key)
		granted := s.granted[id] || !s.id.IsTenant()
		if err != nil || id == last || s.leaseStates[id] && granted {
			return nil // mvcc.Check has reported problems of the index itself
		}
		if s.givenUp && !s.desc.Range().Contains(user) {
			return nil // the key is another shard's since a split, and is still to be deleted here
		}
		if last = id; !granted {
			return c.report(s.where(), "%q is attached to lease %d, which does not exist", user, id)
		}
		return c.report(s.where(), "%q is attached to lease %d, which the shard was not told of",
			user, id)
	})
}

// mayHaveReplayed reports whether a shard may have keys from following, or from the restore of a
// tenant. They get no lease state, and may come before their lease. Splits and merges pass them on,
// so only the system shard can rule that out.
func (c *checker) mayHaveReplayed(s *checkedShard) bool {
	if s.hasMode || s.id.IsTenant() {
		return s.hasMode
	}
	return !slices.ContainsFunc(c.shards, func(o *checkedShard) bool {
		return o.id == kv.SystemShard && !o.hasMode
	})
}
