package process

import (
	"os"
	"strings"
	"testing"
)

// TestRelaxTimers checks the first thread, which any process with the capability
// SYS_NICE may have set.
func TestRelaxTimers(t *testing.T) {
	const path = "/proc/self/timerslack_ns"
	before, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, before, 0)
	}
	if err != nil {
		t.Skipf("the timer slack can't be set here: %v", err)
	}
	defer os.WriteFile(path, before, 0)
	relaxTimers()
	after, err := os.ReadFile(path)
	if err != nil || strings.TrimSpace(string(after)) != timerSlack {
		t.Errorf("the timer slack is %s, %v", after, err)
	}
}
