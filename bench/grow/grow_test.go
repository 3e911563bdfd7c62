package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestSmall goes through all steps with few keys. No request may fail.
func TestSmall(t *testing.T) {
	out, dir := t.TempDir(), filepath.Join(t.TempDir(), "data")
	err := grow(t.Context(), []string{"--keys", "2000", "--rest", "300ms", "--dir", dir, "--out", out})
	if err != nil {
		t.Fatal(err)
	}
	var rows report
	text, err := os.ReadFile(filepath.Join(out, "grow.json"))
	if err == nil {
		err = json.Unmarshal(text, &rows)
	}
	if err != nil || len(rows) != len(steps()) {
		t.Fatalf("%v: %s", err, text)
	}
	for _, r := range rows {
		if r.Requests == 0 {
			t.Errorf("%s: no request was answered", r.Step)
		}
	}
}

func TestEventsThatAreMissedOrRepeated(t *testing.T) {
	var e events
	for rev := range int64(3) {
		e.acknowledged(rev, 1)
		for range rev {
			e.heard(rev)
		}
	}
	e.heard(9) // of a write whose answer was lost
	if n := e.missing(); n != 2 {
		t.Errorf("%d writes have not come exactly once", n)
	}
}

func TestOptionsThatAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"--keys 10": "--keys", "--value-bytes 4": "--value-bytes", "surplus": "surplus",
	} {
		if _, err := parse(strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
