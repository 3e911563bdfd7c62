// Package scenarios drives simulated clusters (package sim) step by step, through
// schedules that a test defines: which node crashes, pauses or is isolated, whose disk
// or message is late, and when. It holds tests only.
//
// Most scenarios reproduce bugs of other systems that could have been ours, and are
// named after their reports. docs/internals/known-bugs.md lists them, and TestPageListsScenarios
// keeps it complete. Where such a bug was above or below the simulated core, the test
// is in the package concerned. The scenarios in rules_*_test.go check rules of
// Miruvor's own.
//
//	cluster  sim.Cluster with clients, which check the answers
//	watcher  a client that watches
//	prove    runs a scenario, and again with each bug that it must find
//
// A scenario that can't fail proves nothing. So each names deliberate bugs (package
// mutant) with which it has to fail, or the page names a change of the code that made
// it fail, or it compares results that only one rule decides.
package scenarios

import (
	"testing"
	"testing/cryptotest"

	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/mutant/mutanttest"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// prove runs a scenario on the correct code, where it must pass. In a binary with the
// deliberate bugs, it also runs the scenario with each of the given bugs, where it must
// fail.
func prove(t *testing.T, set setting, scenario func(*cluster), bugs ...mutant.Mutant) {
	t.Helper()
	if !mutant.Planted {
		t.Run("sound", func(t *testing.T) {
			if err := play(t, set, scenario); err != nil {
				t.Error(err)
			}
		})
		return
	}
	for _, bug := range bugs {
		t.Run("with "+bug.String(), func(t *testing.T) {
			set.bug = bug
			err := play(t, set, scenario)
			if err == nil {
				t.Fatalf("the scenario does not notice the bug %v", bug)
			}
			t.Logf("noticed: %.300v", err)
		})
	}
}

// proveAlone also runs a scenario with one data shard, whose leader assigns the
// revisions itself. With several shards the oracle does.
func proveAlone(t *testing.T, set setting, scenario func(*cluster), bugs ...mutant.Mutant) {
	t.Helper()
	prove(t, set, scenario, bugs...)
	t.Run("alone", func(t *testing.T) {
		set.splitAt = nil
		prove(t, set, scenario)
	})
}

// TestScenesNoticeBugs runs the scenarios that name bugs in a binary with these bugs.
func TestScenesNoticeBugs(t *testing.T) {
	suite.SkipUnlessLong(t)
	if !mutant.Planted {
		mutanttest.Run(t, ".")
	}
}

func TestMain(m *testing.M) { mutanttest.Main(m, false) }

// play runs a scenario once. It returns the error that the scenario or the core has
// found.
func play(t *testing.T, set setting, scenario func(*cluster)) error {
	cryptotest.SetGlobalRandom(t, 1) // raft's election jitter
	return sim.Guard(func() {
		st := newCluster(set)
		defer st.Close()
		st.raise()
		scenario(st)
	})
}
