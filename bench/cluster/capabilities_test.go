package cluster

import (
	"os/exec"
	"strings"
	"testing"
)

func TestServersHaveNoCapabilities(t *testing.T) {
	cmd := exec.Command("grep", "CapEff", "/proc/self/status")
	if err := dropCapabilities(cmd); err != nil {
		t.Fatal(err)
	}
	line, err := cmd.Output()
	if err != nil || !strings.HasSuffix(string(line), "\t0000000000000000\n") {
		t.Errorf("%q, %v", line, err)
	}
}
