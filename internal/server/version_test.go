package server

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

// TestTheVersionHasTheCommit: however the binary was built, it has the commit if Go
// knows it.
func TestTheVersionHasTheCommit(t *testing.T) {
	commit := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef0123"},
			{Key: "vcs.modified", Value: modified},
		}
	}
	for _, test := range []struct {
		module   string
		settings []debug.BuildSetting
		want     string
	}{
		{"(devel)", nil, ""},
		{"v0.1.0", nil, ""},
		{"v0.0.0-20261224013000-0123456789ab", nil, "+0123456789ab"},
		{"v0.1.1-0.20261224013000-0123456789ab", nil, "+0123456789ab"},
		{"v0.0.0-20261224013000-0123456789ab", commit("false"), "+0123456789ab"},
		{"v0.0.0-20261224013000-0123456789ab+dirty", commit("true"), "+0123456789ab.modified"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: test.module}, Settings: test.settings}
		if got := strings.TrimPrefix(versionOf(info), Release); got != test.want {
			t.Errorf("%s, %v: %q, want %q", test.module, test.settings, got, test.want)
		}
	}
}

// TestTheVersionIsTheSameEverywhere: deployments, and commands for users to copy, have
// the source's version.
func TestTheVersionIsTheSameEverywhere(t *testing.T) {
	pages, err := filepath.Glob("../../docs/[gri]*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	const compose, chart = "../../deploy/compose.yaml", "../../deploy/helm/miruvor/Chart.yaml"
	const manifests = "../../deploy/kubernetes.yaml"
	named := regexp.MustCompile(`(?:miruvor[:_]|_VERSION:-|(?m:^(?:appV|v)ersion: ))` +
		`(\d+\.\d+\.\d+[-+.\w]*?)(?:_|}|"|\s|$)`)
	count := map[string]int{}
	for _, path := range append(pages, compose, manifests, chart, "../../README.md") {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range named.FindAllStringSubmatch(string(text), -1) {
			count[path]++
			if match[1] != Release {
				t.Errorf("%s has version %s in %q, want %s", path, match[1], match[0], Release)
			}
		}
	}
	if count[compose] != 1 || count[chart] != 2 || count["../../docs/guide/install.md"] < 2 {
		t.Errorf("versions are found so often: %v", count)
	}
}
