package pebble

import (
	"slices"
	"testing"
)

// Keys may end within their rank, differ only behind it, or be equal.
func TestPairsAreSorted(t *testing.T) {
	var p pairs
	for i, key := range []string{"ab12345678z", "ab\x00", "ac", "ab12345678a", "a", "ab", "ac"} {
		p.add([]byte(key), []byte{byte(i)})
	}
	var order []byte
	for _, value := range p.sorted {
		order = append(order, value...)
	}
	if want := []byte{4, 5, 1, 3, 0, 2, 6}; !slices.Equal(order, want) {
		t.Errorf("the pairs come as %v, want %v", order, want)
	}
}
