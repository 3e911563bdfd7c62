package main

import (
	"fmt"
	"slices"
	"strings"
)

// setup is a set of features of a cluster.
type setup uint

const (
	users setup = 1 << iota
	// withTLS is for both ports. Users then sign in by certificate.
	withTLS
	shards
	namedTenants
	// prefixTenants is the setting of that name, and two such tenants.
	prefixTenants
	// rocksDB is the engine of each directory that this release creates.
	rocksDB
	// fiveNodes are more than a shard's replicas, so that a recovery can lose all of these.
	fiveNodes
	// The previous release founds the cluster, and takes its first writes and its first backup.
	// The first step finds one node upgraded.
	olderRelease

	anyTenants = namedTenants | prefixTenants
)

// featureNames are in the order of the bits.
var featureNames = []string{
	"users", "tls", "shards", "named-tenants", "prefix-tenants", "rocksdb", "five-nodes",
	"previous",
}

// previousCommit is that of the release from which a cluster can roll to this source.
const previousCommit = "b6e417a3"

// has reports whether s has any of these features.
func (s setup) has(features setup) bool { return s&features != 0 }

func (s setup) valid() bool { return s.has(users) || !s.has(anyTenants) }

func allSetups() (all []setup) {
	for s := range setup(1) << len(featureNames) {
		if s.valid() {
			all = append(all, s)
		}
	}
	return all
}

func (s setup) names() (names []string) {
	for i, name := range featureNames {
		if s.has(1 << i) {
			names = append(names, name)
		}
	}
	return names
}

// possibleSteps returns the steps that a cluster with this set-up can take.
func (s setup) possibleSteps() (steps []step) {
	for i := range procedures {
		if p := &procedures[i]; (p.needs == 0 || s.has(p.needs)) && !s.has(p.excludes) {
			steps = append(steps, step{p, false})
			if p.mistakes != nil {
				steps = append(steps, step{p, true})
			}
		}
	}
	return steps
}

// step is a procedure. A careless one begins with its mistakes.
type step struct {
	*procedure
	careless bool
}

func (s step) String() string {
	if s.careless {
		return s.name + "!"
	}
	return s.name
}

// script is what happens to one cluster.
type script struct {
	setup
	steps []step
}

// String returns a line such as "users tls: backup restore!".
func (s script) String() string {
	words := []string{strings.Join(s.names(), " ") + ":"}
	for _, step := range s.steps {
		words = append(words, step.String())
	}
	return strings.Join(words, " ")
}

func parseScript(text string) (s script, err error) {
	features, steps, _ := strings.Cut(text, ":")
	for name := range strings.FieldsSeq(features) {
		i := slices.Index(featureNames, name)
		if i < 0 {
			return s, fmt.Errorf("%q is none of the features %v", name, featureNames)
		}
		s.setup |= 1 << i
	}
	if !s.valid() {
		return s, fmt.Errorf("no cluster can be founded with just %v", s.names())
	}
	possible := s.possibleSteps()
	for name := range strings.FieldsSeq(steps) {
		i := slices.IndexFunc(possible, func(s step) bool { return s.String() == name })
		if i < 0 {
			return s, fmt.Errorf("%q is none of this set-up's steps %v", name, possible)
		}
		s.steps = append(s.steps, possible[i])
	}
	return s, nil
}
