package main

import (
	"os"
	"strings"
	"testing"
)

// A limit that the user asks for is never left unenforced.
func TestNoRunWithoutTheCgroupsAskedFor(t *testing.T) {
	var l limited
	dir := t.TempDir()
	if err := l.confine(dir, 0); err == nil || !strings.Contains(err.Error(), "no memory controller") {
		t.Errorf("in a plain directory: %v", err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 || l.groups != nil {
		t.Errorf("it leaves %v and %v", left, l.groups)
	}
}
