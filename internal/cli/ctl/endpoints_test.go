package ctl

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// TestEndpointsPartedByAShell: they are refused, but a comma at their end does no harm.
func TestEndpointsPartedByAShell(t *testing.T) {
	for line, want := range map[string]string{
		"key --endpoints a:1,":     "",
		"key --endpoints a:1, b:2": "b:2",
		"--endpoints a:1, b:2 key": "b:2",
		"--endpoints a:1,b:2 key":  "",
	} {
		flags := pflag.NewFlagSet("get", pflag.ContinueOnError)
		endpoints := &endpointList{list: new([]string), flags: flags}
		flags.Var(endpoints, "endpoints", "")
		if err := flags.Parse(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		err := endpoints.checkSplit(flags.Args())
		if (err != nil) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

// TestAVariableThatWasMeantToBeEndpoints: it is refused, as the command would use the
// default.
func TestAVariableThatWasMeantToBeEndpoints(t *testing.T) {
	for variable, want := range map[string]string{
		"MIRUVOR_ENDPOINT=a:1": "there is no variable MIRUVOR_ENDPOINT; " +
			"write MIRUVOR_ENDPOINTS=a:1",
		"miruvor_endpoints=a:1": "there is no variable miruvor_endpoints; " +
			"write MIRUVOR_ENDPOINTS=a:1",
		"MIRUVOR_ENDPOINTS=a:1": "",
		"MIRUVOR_DATA=d":        "",
	} {
		got := ""
		if err := checkEndpointsVariable([]string{variable}); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %q, want %q", variable, got, want)
		}
	}
}
