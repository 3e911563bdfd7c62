package process

import (
	"runtime"
	"testing"
)

func TestProfilesSampleAllocations(t *testing.T) {
	runtime.MemProfileRate = 0 // as Init leaves it
	if Profiles(); runtime.MemProfileRate == 0 {
		t.Error("the profile of the heap would be empty")
	}
}
