package feature

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestManualHasEveryRow(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/versions.md")
	if err != nil {
		t.Fatal(err)
	}
	needs := [scopes]string{"the serving node", "nodes with replicas", "running nodes", "all nodes"}
	bars := map[bool]string{true: "yes", false: "no"}
	for f := range count {
		line := fmt.Sprintf("| %v | %s | %s | %s |\n",
			f, f.Release(), needs[table[f].needs], bars[table[f].barsDowngrade])
		if !strings.Contains(string(page), line) {
			t.Errorf("versions.md lacks the line\n%s", line)
		}
	}
}

func TestRefusalNamesTheRelease(t *testing.T) {
	err := All(Level020).Check(Following)
	const want = "a cluster can follow or be fenced once all nodes of the cluster are connected, " +
		"and run Miruvor 0.3.0 or later"
	if !errors.Is(err, kv.ErrNotReady) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	for f := range count {
		if err := All(Current).Check(f); err != nil || f.In(0) {
			t.Errorf("%v has level %d: %v", f, f.Level(), err)
		}
	}
}

func TestNewBarsAreEnforced(t *testing.T) {
	for f := range count {
		if table[f].barsDowngrade && !f.In(Level030) && f.Format() == 0 {
			t.Errorf("%v: without a format, an earlier release would start and fail later", f)
		}
	}
}
