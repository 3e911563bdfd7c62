package replica

import (
	"bytes"
	"errors"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// leaseStates has the applied states of a data shard's leases. There may be a million, so they are
// read from the engine when they are needed. A lease without a state has the zero one.
type leaseStates struct {
	*group
	// cached has those that were used lately. It has all that are in an uncommitted batch.
	cached      map[kv.LeaseID]keyspace.LeaseState
	uncommitted bool
}

// get returns the state of a lease, and whether it has one.
func (s *leaseStates) get(id kv.LeaseID) (state keyspace.LeaseState, known bool) {
	state, ok := s.cached[id]
	if !ok {
		value, err := s.cfg.Engine.Get(keyspace.LeaseMetaKey(nil, s.cfg.Shard, id))
		if err == nil {
			state, err = keyspace.ParseLeaseState(value)
		}
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			s.broken(s.state.applied.Index, "state of lease %d: %v", id, err)
		}
		s.trim()
		s.cache(id, state)
	}
	return state, state != keyspace.LeaseState{}
}

// set writes the state of a lease, also for the child of a split that is being prepared.
func (s *leaseStates) set(b engine.Batch, id kv.LeaseID, state keyspace.LeaseState) error {
	s.uncommitted = true
	s.cache(id, state)
	if split := s.state.desc.Split; split != nil {
		if err := putLeaseState(b, split.Child, id, state); err != nil {
			return err
		}
	}
	return putLeaseState(b, s.cfg.Shard, id, state)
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

func (s *leaseStates) cache(id kv.LeaseID, state keyspace.LeaseState) {
	if s.cached == nil {
		s.cached = map[kv.LeaseID]keyspace.LeaseState{}
	}
	s.cached[id] = state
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
	return s.someLeases(from, count, func(id kv.LeaseID, value []byte) error {
		return b.Set(keyspace.LeaseMetaKey(nil, shard, id), value)
	})
}

// take takes over the states of another shard that follow those of this one.
func (s *leaseStates) take(b engine.Batch, giver *group) error {
	span := keyspace.LeaseMetaSpan(s.cfg.Shard)
	own, err := s.cfg.Engine.NewIter(span.Start, span.End) // far cheaper than a get for each
	if err != nil {
		return err
	}
	var key []byte
	on := own.First()
	err = giver.eachLease(func(id kv.LeaseID, value []byte) error {
		state, err := keyspace.ParseLeaseState(value)
		old, cached := s.cached[id]
		key = keyspace.LeaseMetaKey(key[:0], s.cfg.Shard, id)
		for on && bytes.Compare(own.Key(), key) < 0 {
			on = own.Next()
		}
		if err == nil && !cached && on && bytes.Equal(own.Key(), key) {
			old, err = keyspace.ParseLeaseState(own.Value())
		}
		if err != nil || !state.Follows(old) {
			return err
		}
		return s.set(b, id, state)
	})
	return errors.Join(err, own.Error(), own.Close())
}
