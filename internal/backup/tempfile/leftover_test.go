package tempfile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestLeftoversAreRemoved: leftovers of killed processes are deleted, but nothing that
// is in use or belongs to others.
func TestLeftoversAreRemoved(t *testing.T) {
	l := leftovers{t.TempDir(), "import-", ".unfinished"}
	file, fileUsed, err := l.makeFile()
	if err != nil {
		t.Fatal(err)
	}
	file.Close()
	stay := []string{"import-", "import-1", "1.unfinished", "import-.unfinished"}
	for _, name := range stay {
		if err := os.WriteFile(filepath.Join(l.dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(stay[0], filepath.Join(l.dir, "import-link.unfinished")); err != nil {
		t.Fatal(err)
	}
	stay = append(stay, "import-link.unfinished")
	check := func(want ...string) {
		t.Helper()
		l.remove()
		entries, err := os.ReadDir(l.dir)
		if err != nil {
			t.Fatal(err)
		}
		var there []string
		for _, entry := range entries {
			there = append(there, entry.Name())
		}
		want = append(want, stay...)
		slices.Sort(want)
		if !slices.Equal(there, want) {
			t.Errorf("there are %q, want %q", there, want)
		}
	}
	check(filepath.Base(file.Name()))
	fileUsed.Close()
	check()
}
