package main

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// goal says what a plan has to cover, by naming what each part of a script covers.
type goal struct {
	ofSetup func(setup) []string
	// ofStep is for the step that comes next in a script.
	ofStep   func(before script, next step) []string
	stepsMax int
	// omits names procedures.
	omits []string
}

var (
	everyPair   = goal{pairsOfSetup, pairsOfStep, 8, nil}
	everySingle = goal{setup.names, nameOfStep, 4, slowProcedures}
)

func nameOfStep(_ script, s step) []string { return []string{s.name} }

func (g goal) stepsFor(s setup) []step {
	isOmitted := func(s step) bool { return slices.Contains(g.omits, s.name) }
	return slices.DeleteFunc(s.possibleSteps(), isOmitted)
}

// traits names the features that s has, and those that it lacks.
func (s setup) traits() []string {
	traits := s.names()
	for _, name := range (^s &^ olderRelease).names() {
		traits = append(traits, "no "+name)
	}
	return traits
}

func pairsOfSetup(s setup) (pairs []string) {
	traits := slices.Sorted(slices.Values(s.traits()))
	for i, a := range traits {
		for _, b := range traits[i+1:] {
			pairs = append(pairs, a+" with "+b)
		}
	}
	return pairs
}

func pairsOfStep(before script, next step) (pairs []string) {
	s := before.setup
	if s.has(olderRelease) { // its directories have Pebble
		s &^= rocksDB
	}
	if n := len(before.steps); n > 0 {
		pairs = append(pairs, before.steps[n-1].name+" then "+next.name)
		s &^= olderRelease // the first step may have left nothing of it
	}
	for _, trait := range s.traits() {
		if trait != "no rocksdb" || !before.has(rocksDB) {
			pairs = append(pairs, next.name+" with "+trait)
		}
	}
	if next.careless {
		for _, name := range (s &^ olderRelease).names() {
			pairs = append(pairs, next.String()+" with "+name)
		}
	}
	return pairs
}

// coverage is a set of the names that a goal gives.
type coverage map[string]bool

func (c coverage) add(names []string) {
	for _, name := range names {
		c[name] = true
	}
}

func (c coverage) remove(names []string) {
	for _, name := range names {
		delete(c, name)
	}
}

func (c coverage) count(names []string) (n int) {
	for _, name := range names {
		if c[name] {
			n++
		}
	}
	return n
}

// coveredBy returns what these scripts cover. One without steps covers nothing.
func (g goal) coveredBy(scripts ...script) coverage {
	covered := coverage{}
	for _, s := range scripts {
		for i, next := range s.steps {
			covered.add(g.ofSetup(s.setup))
			covered.add(g.ofStep(script{s.setup, s.steps[:i]}, next))
		}
	}
	return covered
}

// possible returns all that scripts with these set-ups can cover.
func (g goal) possible(setups []setup) coverage {
	all := coverage{}
	for _, s := range setups {
		all.add(g.ofSetup(s))
		steps := g.stepsFor(s)
		for _, first := range steps {
			all.add(g.ofStep(script{setup: s}, first))
			for _, second := range steps {
				all.add(g.ofStep(script{s, []step{first}}, second))
			}
		}
	}
	return all
}

// candidates is the number of scripts that are drawn for each one of a plan.
const candidates = 30

// plan returns scripts that cover all that is possible. It is a greedy covering design: each
// script is the candidate that leaves the least.
func (g goal) plan(seed uint64, setups []setup) (scripts []script) {
	rng := rand.New(rand.NewPCG(seed, 0))
	for open := g.possible(setups); len(open) > 0; {
		best, least := script{}, open
		for range candidates {
			left := maps.Clone(open)
			if s := g.draw(rng, pick(rng, setups), left); len(left) < len(least) {
				best, least = s, left
			}
		}
		if len(least) < len(open) {
			scripts, open = append(scripts, best), least
		}
	}
	return scripts
}

// draw returns a script in which each step covers the most of what is open, and removes that.
func (g goal) draw(rng *rand.Rand, features setup, open coverage) script {
	s, steps := script{setup: features}, g.stepsFor(features)
	open.remove(g.ofSetup(features))
	for len(s.steps) < g.stepsMax {
		best, most := pick(rng, steps), 0
		for _, i := range rng.Perm(len(steps)) {
			if n := open.count(g.ofStep(s, steps[i])); n > most {
				best, most = steps[i], n
			}
		}
		if most == 0 && len(s.steps) > 0 {
			break
		}
		open.remove(g.ofStep(s, best))
		s.steps = append(s.steps, best)
	}
	return s
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }
