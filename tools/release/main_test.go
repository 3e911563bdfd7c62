package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAReleaseReplacesOnlyTheLast(t *testing.T) {
	out := t.TempDir()
	for _, name := range []string{"miruvor_1.deb", "miruvor_2.deb"} {
		if err := write(out, map[string][]byte{name: nil}); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(out, "notes"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := write(out, map[string][]byte{"miruvor_3.deb": nil}); err == nil {
		t.Error("a directory with other files was taken")
	}
	if left, _ := os.ReadDir(out); len(left) != 3 || left[1].Name() != "miruvor_2.deb" {
		t.Errorf("left are %v", left)
	}
}
