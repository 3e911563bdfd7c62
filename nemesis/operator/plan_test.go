package main

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// TestPlanCoversEveryPair searches the scripts for each pair, without the planner's accounting.
func TestPlanCoversEveryPair(t *testing.T) {
	setups := allSetups()
	scripts := everyPair.plan(1, setups)
	// expect wants a step that passes found, in a set-up that passes in, if there can be one.
	expect := func(pair string, in func(setup) bool, found func(before []step, s step) bool) {
		for _, s := range scripts {
			for i := range s.steps {
				if in(s.setup) && found(s.steps[:i], s.steps[i]) {
					return
				}
			}
		}
		if slices.ContainsFunc(setups, in) {
			t.Errorf("no script has %s", pair)
		}
	}
	allows := func(s setup, p procedure) bool {
		return slices.ContainsFunc(s.possibleSteps(), func(s step) bool { return s.name == p.name })
	}
	for i, name := range featureNames {
		a := setup(1) << i
		for j := range i {
			b := setup(1) << j
			for _, want := range []setup{0, a, b, a | b} {
				if lacking := (a | b) &^ want; !lacking.has(olderRelease) {
					expect(fmt.Sprint(want.names(), " without ", lacking.names()),
						func(s setup) bool { return s&(a|b) == want },
						func([]step, step) bool { return true })
				}
			}
		}
		for _, p := range procedures {
			expect(p.name+" with "+name, func(s setup) bool { return s.has(a) && allows(s, p) },
				func(before []step, s step) bool {
					if a.has(olderRelease) {
						return s.name == p.name && len(before) == 0
					}
					return s.name == p.name && s.careless == (p.mistakes != nil)
				})
		}
	}
	for _, p := range procedures {
		for _, q := range procedures {
			expect(p.name+" then "+q.name, setup.valid, func(before []step, s step) bool {
				return len(before) > 0 && before[len(before)-1].name == p.name && s.name == q.name
			})
		}
	}
	steps := 0
	for _, s := range scripts {
		steps += len(s.steps)
	}
	if least := len(procedures) * len(procedures); steps > least*3/2 {
		t.Errorf("%d steps for %d pairs of procedures", steps, least)
	}
}

func TestSample(t *testing.T) {
	scripts := everySingle.plan(1, allSetups())
	var features setup
	taken := map[string]bool{}
	for _, s := range scripts {
		features |= s.setup
		for _, step := range s.steps {
			taken[step.name] = true
		}
		if parsed, err := parseScript(s.String()); err != nil || !reflect.DeepEqual(parsed, s) {
			t.Errorf("%v is read as %v, %v", s, parsed, err)
		}
	}
	if !slices.Equal(features.names(), featureNames) ||
		len(taken) != len(procedures)-len(slowProcedures) {
		t.Errorf("a feature or a procedure is missing in %v", scripts)
	}
	for seed, same := range map[uint64]bool{1: true, 2: false} {
		if other := everySingle.plan(seed, allSetups()); reflect.DeepEqual(other, scripts) != same {
			t.Errorf("seed 1 gives %v, and seed %d %v", scripts, seed, other)
		}
	}
}

func TestImpossibleScripts(t *testing.T) {
	for _, text := range []string{
		"ssl: backup", "tls: copy", "named-tenants: backup", "users: rewind", ": upgrade!",
		"five-nodes: recover-alone",
	} {
		if _, err := parseScript(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
