package kvtest

import (
	"path/filepath"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestStories runs the stories from their files, so that -rewrite works.
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		c := begin(t, kvfake.New())
		datadriven.RunTest(t, filepath.Clean(path), (&story{testCase: c}).command)
	})
}

// TestFake runs the whole suite over one store, which shows that cases clean
// up and depend on no absolute revision.
func TestFake(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		shared := kvfake.New()
		for _, tc := range storiesAndCases(t) {
			t.Log(tc.name) // a bubble can't have subtests
			c := begin(t, shared)
			tc.run(c)
			c.cleanUp()
		}
	})
}

// TestFakeMaintainer holds the fake to what operators are promised.
func TestFakeMaintainer(t *testing.T) { RunMaintainer(t, kvfake.New()) }

// TestFakeNodeAdmin holds the fake to how nodes are added and removed.
func TestFakeNodeAdmin(t *testing.T) { RunNodeAdmin(t, kvfake.New()) }
