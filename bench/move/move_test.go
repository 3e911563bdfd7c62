package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestSmall(t *testing.T) {
	var out strings.Builder
	err := run(t.Context(), []string{
		"--mb=1", "--nodes=1", "--rate=100", "--length=300ms",
		"--dir", filepath.Join(t.TempDir(), "data"),
	}, &out)
	want := regexp.MustCompile(`(?s)copy: .*lag at .*of promote: .*peak memory [1-9]`)
	if err != nil || !want.MatchString(out.String()) {
		t.Errorf("%v\n%s", err, &out)
	}
}
