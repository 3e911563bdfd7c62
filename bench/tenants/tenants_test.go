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
		"--stores=2", "--keys=10", "--length=2s", "--dir", filepath.Join(t.TempDir(), "data"),
	}, &out)
	report := `, 2 stores.*memory: [1-9].*; [1-9]\d* events\n`
	if want := regexp.MustCompile(`(?s)miruvor` + report + `etcd` + report); err != nil ||
		!want.MatchString(out.String()) {
		t.Errorf("%v\n%s", err, &out)
	}
}
