package repair

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOtherProgramsFilesStay(t *testing.T) {
	dir, stays := t.TempDir(), map[string]bool{"config": true, "proxy": true, "node.json": false}
	for name := range stays {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := SetAside(dir); err != nil {
		t.Fatal(err)
	}
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
