// Package suite decides how much a run of the tests covers.
//
// Plain go test runs the quick suite: it skips the long tests, and gives randomized tests few
// seeds. LONG_TESTS=1 runs everything at full size. Tests that are selected with -run also run at
// full size, so that a test's name is enough to reproduce its failure.
//
// Go's -short is for the race detector. It implies the quick suite.
package suite

import (
	"flag"
	"os"
	"os/exec"
	"testing"
)

// Long reports whether the long tests run. Call it inside a test: only then does the cache of
// go test notice that the result depends on the environment.
func Long() bool {
	selected := flag.Lookup("test.run").Value.String() != ""
	return !testing.Short() && (selected || os.Getenv("LONG_TESTS") == "1")
}

// SkipUnlessLong leaves a test out of the quick suite.
func SkipUnlessLong(t testing.TB) {
	t.Helper()
	if !Long() {
		t.Skip("a long test: select it with -run, or use make test-long")
	}
}

// SkipIfQuick leaves a test of half a second or more out of the quick suite. Unlike a long test,
// it still runs with -short, and so under the race detector.
func SkipIfQuick(t testing.TB) {
	t.Helper()
	if !testing.Short() {
		SkipUnlessLong(t)
	}
}

// Size returns the value for the suite that runs, such as a number of seeds.
func Size[T any](quick, long T) T {
	if Long() {
		return long
	}
	return quick
}

// Require skips a test if a program is not installed. With CI=true it fails the test instead.
func Require(t testing.TB, program string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
}
