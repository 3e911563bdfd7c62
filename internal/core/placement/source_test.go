package placement

import (
	"fmt"
	"slices"
	"sync"
	"testing"
)

// A subscriber gets the current map, then each newer one, in their order; others are
// ignored.
func TestSourceKeepsTheNewest(t *testing.T) {
	versions := func(list ...uint64) (maps []*Map) {
		for _, v := range list {
			m := build(t, 3, 2, 3)
			m.System.Epoch = v
			maps = append(maps, &m)
		}
		return maps
	}
	s := NewSource(versions(3)[0])
	var early, late []uint64
	s.Subscribe(func(m *Map) { early = append(early, m.Version()) })
	for _, m := range versions(2, 3, 5, 4, 5, 6) {
		newer := m.NewerThan(s.Map())
		if taken := s.Offer(m); taken != newer {
			t.Errorf("version %d is taken: %t, it is newer: %t", m.Version(), taken, newer)
		}
	}
	s.Subscribe(func(m *Map) { late = append(late, m.Version()) })
	if fmt.Sprint(early, late, s.Map().Version()) != "[3 5 6] [6] 6" {
		t.Errorf("told %v and %v, the current is %d", early, late, s.Map().Version())
	}
}

// With concurrent offers, no subscriber ever sees a version after a higher one.
func TestSourceIsSharedByGoroutines(t *testing.T) {
	first := build(t, 3, 2, 3)
	s := NewSource(&first)
	var told []uint64
	s.Subscribe(func(m *Map) { told = append(told, m.Version()) })
	var offers sync.WaitGroup
	for i := range 8 {
		offers.Go(func() {
			for v := range uint64(100) {
				m := build(t, 3, 2, 3)
				m.System.Epoch = 1 + v*uint64(i+1)
				before := s.Map().Version()
				s.Offer(&m)
				if s.Map().Version() < max(before, m.Version()) {
					t.Errorf("version %d after %d and %d", s.Map().Version(), before, m.Version())
				}
			}
		})
	}
	offers.Wait()
	if !slices.IsSorted(told) || s.Map().Version() != 1+99*8 {
		t.Errorf("told %v, the last is %d", told, s.Map().Version())
	}
}
