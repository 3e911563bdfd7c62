package auth

import (
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// Slots counts long calls by tenant, so that no tenant takes all. The zero value is usable.
type Slots struct {
	mu    sync.Mutex
	taken map[kv.ShardID]int
	total int
}

// Take reports whether the tenant had fewer than own slots, and all together fewer than total. The
// caller then has one until it calls Release.
func (s *Slots) Take(tenant kv.ShardID, own, total int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken[tenant] >= own || s.total >= total {
		return false
	}
	if s.taken == nil {
		s.taken = map[kv.ShardID]int{}
	}
	s.taken[tenant]++
	s.total++
	return true
}

// Release returns a slot.
func (s *Slots) Release(tenant kv.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.taken[tenant]--; s.taken[tenant] == 0 {
		delete(s.taken, tenant)
	}
}
