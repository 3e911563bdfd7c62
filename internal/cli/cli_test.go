package cli

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// Package noregistry works only if it is initialized before etcd's packages.
func TestLibrariesRegisterNoMetrics(t *testing.T) {
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if strings.HasPrefix(f.GetName(), "etcd_") {
			t.Errorf("%s is registered", f.GetName())
		}
	}
}

func TestOnlyTheCalledCommandIsBuilt(t *testing.T) {
	for line, wantsOne := range map[string]bool{
		"get start":                            true,
		"--endpoints put --timeout=1s get key": true,
		"--user get put key value":             false,
		"--endpoints":                          false,
		"help get":                             false,
	} {
		commands := newRoot(nil, strings.Fields(line)...).Commands()
		if isOne := len(commands) == 1 && commands[0].Name() == "get"; isOne != wantsOne {
			t.Errorf("%s: %d commands are built", line, len(commands))
		}
	}
}
