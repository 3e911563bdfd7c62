package node

import (
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// takeLease reads the shard's metadata of a lease.
func (s *checkedShard) takeLease(suffix, value []byte) error {
	id, err := keyspace.ParseLeaseMetaSuffix(suffix)
	if err != nil {
		return err
	}
	if s.id == kv.SystemShard {
		_, err = keyspace.ParseLeaseRecord(value)
		return err
	}
	if s.leaseStates == nil {
		s.leaseStates = map[kv.LeaseID]bool{}
	}
	s.leaseStates[id] = true
	_, err = keyspace.ParseLeaseState(value)
	return err
}

// checkLeases checks that keys are attached only to leases in the shard's metadata: no
// other lease would ever delete them.
func (c *checker) checkLeases(s *checkedShard) error {
	last := kv.LeaseID(0)
	return c.eachIn(keyspace.LeaseIndexSpans(s.id), func(key, _ []byte) error {
		_, id, user, err := keyspace.ParseLeaseIndexKey(key)
		if err != nil || id == last || s.leaseStates[id] {
			return nil // mvcc.Check has reported problems of the index itself
		}
		if s.givenUp && !s.desc.Range().Contains(user) {
			return nil // the key is another shard's since a split, and is still to be deleted here
		}
		last = id
		return c.report(s.where(), "%q is attached to lease %d, which the shard was not told of",
			user, id)
	})
}
