package nodetest

import (
	"strings"
	"testing"
)

// TestGOMAXPROCSSetsWorkers: also on a machine with fewer CPUs.
func TestGOMAXPROCSSetsWorkers(t *testing.T) {
	t.Parallel()
	c := startAlone(t, "GOMAXPROCS=14")
	c.terminate(0)
	if out := c.processes[0].output.String(); !strings.Contains(out, "workers=7") {
		t.Errorf("it has not 7 workers:\n%s", out)
	}
}
