package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestSmall goes through all stages with little data.
func TestSmall(t *testing.T) {
	out, dir := t.TempDir(), filepath.Join(t.TempDir(), "data")
	err := large(t.Context(), []string{
		"--systems", "miruvor", "--live-mib", "4", "--history-mib", "4", "--length", "500ms",
		"--dir", dir, "--out", out,
	})
	if err != nil {
		t.Fatal(err)
	}
	var r report
	text, err := os.ReadFile(filepath.Join(out, "large.json"))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil || len(r.Systems) != 1 || len(r.Systems[0].Stages) != len(stages) {
		t.Fatalf("%v: %s", err, text)
	}
	for _, s := range r.Systems[0].Stages {
		for _, f := range s.Figures {
			if f.Value <= 0 && f.Name != failedTries && f.Name != longestSync {
				t.Errorf("%s: %s is %v", s.Stage, f.Name, f.Value)
			}
		}
	}
	for _, log := range []string{"n1.log", "probe.log"} {
		if _, err := os.Stat(filepath.Join(out, "miruvor", log)); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the data is still there: %v", err)
	}
}

func TestOptionsThatAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"--systems redis":  "redis",
		"--live-mib 0":     "--live-mib",
		"--history-mib -1": "--history-mib",
		"--clients 0":      "--clients",
		"--length 1ms":     "--length",
		"surplus":          "surplus",
	} {
		if _, err := parse(strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
