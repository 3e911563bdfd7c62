package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/bench/report"
)

func TestPageHasOneRun(t *testing.T) {
	const old = "intro\n<!-- compare a: --rows put -->\nstale\n<!-- end -->\nbetween\n" +
		"<!-- compare b: --rows get -->\n<!-- end -->\nlast\n"
	path := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(path, []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	update := func(failing string, names ...string) (string, error) {
		err := updatePage(path, names, func(args []string) (result, error) {
			if args[1] == failing {
				return nil, errors.New("no leader")
			}
			row := report.Row{Title: args[1], Results: make([]report.Result, 1)}
			return &report.Report{Systems: []string{"etcd"}, Rows: []report.Row{row}}, nil
		})
		page, err2 := os.ReadFile(path)
		return string(page), errors.Join(err, err2)
	}
	if page, err := update("get"); err == nil || page != old {
		t.Errorf("after a failed section: %v\n%s", err, page)
	}
	if page, err := update("", "b", "c"); err == nil || page != old {
		t.Errorf("with an unknown section: %v\n%s", err, page)
	}
	if page, err := update("put", "b"); err != nil ||
		!strings.Contains(page, "stale") || !strings.Contains(page, "| get ") {
		t.Errorf("with one section: %v\n%s", err, page)
	}
	page, err := update("")
	if again, _ := update(""); err != nil || again != page || strings.Contains(page, "stale") {
		t.Errorf("%v\n%s", err, again)
	}
	for _, want := range []string{"intro", "| put ", "between", "| get ", "plots/b.svg", "last"} {
		var found bool
		if _, page, found = strings.Cut(page, want); !found {
			t.Fatalf("the page lacks %q", want)
		}
	}
	if _, err := os.Stat(filepath.Join(path, "..", "plots", "b.svg")); err != nil {
		t.Error(err)
	}
}
