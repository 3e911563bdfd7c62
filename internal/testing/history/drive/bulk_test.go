package drive

import "testing"

func TestLongValues(t *testing.T) {
	const value = "7.1*102400"
	stored := []byte(expand(value))
	if len(stored) != bulkValueBytes || contract(stored) != value {
		t.Fatalf("%d bytes are stored, and read as %.40q", len(stored), contract(stored))
	}
	if contract(stored[:len(stored)-1]) == value {
		t.Error("a cut value counts as whole")
	}
	if stored[50_000] ^= 1; contract(stored) == value {
		t.Error("a flipped bit goes unnoticed")
	}
}
