package replica

import (
	"errors"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// leaseStates has the applied states of a data shard's leases. There may be a million, so they are
// read from the engine when they are needed. A lease without a state has the zero one.
type leaseStates struct {
	*group
	// cached has those that were used lately. It has all that are in an uncommitted batch.
	cached      map[leaseIn]keyspace.LeaseState
	uncommitted bool
}

// leaseIn names a stored state. After a merge, some are under the source's ID for a while.
type leaseIn struct {
	shard kv.ShardID
	id    kv.LeaseID
}

// get returns the state of a lease, and whether it has one.
func (s *leaseStates) get(id kv.LeaseID) (state keyspace.LeaseState, known bool) {
	state = s.read(leaseIn{s.cfg.Shard, id})
	if source := s.reshaping.recordsIn; source != 0 {
		if given := s.read(leaseIn{source, id}); given.Follows(state) {
			state = given
		}
	}
	return state, state != keyspace.LeaseState{}
}

// set writes the state of a lease, also for the child of a split that is being prepared.
func (s *leaseStates) set(b engine.Batch, id kv.LeaseID, state keyspace.LeaseState) error {
	err := s.write(b, leaseIn{s.cfg.Shard, id}, state)
	if split := s.state.desc.Split; split != nil {
		err = errors.Join(err, putLeaseState(b, split.Child, id, state))
	}
	if source := s.reshaping.recordsIn; source != 0 {
		err = errors.Join(err, s.write(b, leaseIn{source, id}, keyspace.LeaseState{}))
	}
	return err
}

func (s *leaseStates) read(at leaseIn) keyspace.LeaseState {
	state, ok := s.cached[at]
	if ok {
		return state
	}
	value, err := s.cfg.Engine.Get(keyspace.LeaseMetaKey(nil, at.shard, at.id))
	if err == nil {
		state, err = keyspace.ParseLeaseState(value)
	}
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		s.broken(s.state.applied.Index, "state of lease %d: %v", at.id, err)
	}
	s.trim()
	s.cache(at, state)
	return state
}

func (s *leaseStates) write(b engine.Batch, at leaseIn, state keyspace.LeaseState) error {
	s.uncommitted = true
	s.cache(at, state)
	return putLeaseState(b, at.shard, at.id, state)
}

func putLeaseState(
	b engine.Batch, shard kv.ShardID, id kv.LeaseID, state keyspace.LeaseState,
) error {
	key := keyspace.LeaseMetaKey(nil, shard, id)
	if state == (keyspace.LeaseState{}) {
		return b.Delete(key)
	}
	return b.Set(key, keyspace.AppendLeaseState(nil, state))
}

func (s *leaseStates) cache(at leaseIn, state keyspace.LeaseState) {
	if s.cached == nil {
		s.cached = map[leaseIn]keyspace.LeaseState{}
	}
	s.cached[at] = state
}

// committed is called when the engine has all that was set.
func (s *leaseStates) committed() {
	s.uncommitted = false
	s.trim()
}

func (s *leaseStates) trim() {
	if !s.uncommitted && len(s.cached) > s.cfg.Bounds.Leases.StatesMax {
		s.cached = nil
	}
}

// copyTo copies up to count states to another shard, from a lease on. It returns the next lease,
// 0 after the last.
func (s *leaseStates) copyTo(
	b engine.Batch, shard kv.ShardID, from kv.LeaseID, count int,
) (next kv.LeaseID, err error) {
	return s.someLeases(keyspace.KindLease, from, count, func(id kv.LeaseID, value []byte) error {
		return b.Set(keyspace.LeaseMetaKey(nil, shard, id), value)
	})
}

// move moves up to count states from the source of a merge, from a lease on. Of two states, the
// later one stays. It returns the next lease, 0 after the last.
func (s *leaseStates) move(
	b engine.Batch, from kv.LeaseID, count int,
) (next kv.LeaseID, err error) {
	merged := s.of(s.reshaping.recordsIn)
	return merged.someLeases(keyspace.KindLease, from, count, func(id kv.LeaseID, _ []byte) error {
		state, _ := s.get(id)
		return s.set(b, id, state)
	})
}
