package etcdflags

import (
	"strings"
	"testing"
)

func TestGate(t *testing.T) {
	for args, want := range map[string]bool{
		"--feature-gates=B=true":                         false,
		"--feature-gates=B=false,A=true":                 true,
		"--feature-gates=A=true --feature-gates=B=false": true,
		"--feature-gates=A=true --feature-gates=A=false": false,
	} {
		if v, err := Parse(strings.Fields(args)); err != nil || v.Gate("A") != want {
			t.Errorf("%s: got %v, %v", args, v, err)
		}
	}
}

func TestExperimentalSwitchSetsItsGate(t *testing.T) {
	v, err := Parse([]string{"--experimental-initial-corrupt-check"})
	if err != nil || !v.Gate("InitialCorruptCheck") {
		t.Errorf("%v, %v", v, err)
	}
}
