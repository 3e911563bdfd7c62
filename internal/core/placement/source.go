package placement

import (
	"sync"
	"sync/atomic"
)

// Source has a node's current shard map. All methods are safe for concurrent use.
type Source struct {
	current atomic.Pointer[Map]
	// mu guards subscribers, and makes Offer call them with one map after the other.
	mu          sync.Mutex
	subscribers []func(*Map)
}

// NewSource returns a source that begins with m.
func NewSource(m *Map) *Source {
	s := &Source{}
	s.current.Store(m)
	return s
}

// Map returns the current map. It does not block.
func (s *Source) Map() *Map { return s.current.Load() }

// Offer stores m if it is newer than the current map, and then calls all subscribers
// with it. It reports whether it did.
func (s *Source) Offer(m *Map) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !m.NewerThan(s.current.Load()) {
		return false
	}
	s.current.Store(m)
	for _, changed := range s.subscribers {
		changed(m)
	}
	return true
}

// Subscribe calls changed with the current map, and from then on with each newer one.
// changed must neither block nor call the source.
func (s *Source) Subscribe(changed func(*Map)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscribers = append(s.subscribers, changed)
	changed(s.current.Load())
}
