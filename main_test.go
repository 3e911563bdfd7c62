package main

import (
	"go/build"
	"slices"
	"testing"
)

// TestHasTimeZones: the image has none, and Go would take every TZ for UTC there.
func TestHasTimeZones(t *testing.T) {
	program, err := build.ImportDir(".", 0)
	if err != nil || !slices.Contains(program.Imports, "time/tzdata") {
		t.Errorf("the program imports %v; %v", program.Imports, err)
	}
}
