// Package mutanttest runs tests in a binary that was compiled with the deliberate bugs of
// package mutant.
package mutanttest

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// Planted reports whether this binary has the bugs. If not, it runs the test that calls it
// in one that has them, and takes over the result.
func Planted(t *testing.T) bool {
	t.Helper()
	if !mutant.Planted {
		if testing.Short() {
			t.Skip("it takes a binary of its own")
		}
		Run(t, "^"+t.Name()+"$")
	}
	return mutant.Planted
}

// PlantedBeside is Planted for a long test: the other binary runs beside the package's later tests.
func PlantedBeside(t *testing.T) bool {
	t.Helper()
	suite.SkipUnlessLong(t)
	if mutant.Planted {
		return true
	}
	Binary(t)
	var running sync.WaitGroup
	running.Go(func() { Run(t, "^"+t.Name()+"$") })
	t.Parallel()
	running.Wait()
	return false
}

// Binary compiles the package's tests with the bugs, once, and returns the path.
func Binary(t *testing.T) string {
	t.Helper()
	path, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Run runs tests of the package under test in a binary with the bugs.
func Run(t *testing.T, pattern string) {
	t.Helper()
	args := []string{"-test.run=" + pattern, "-test.v", "-test.timeout=0"}
	out, err := exec.Command(Binary(t), args...).CombinedOutput()
	if err != nil {
		t.Errorf("with the bugs compiled in: %v", err)
	}
	t.Logf("%s", out)
}

// Main is what a TestMain calls. rerun says that all tests need the bugs.
func Main(m *testing.M, rerun bool) {
	// Simulated clusters allocate much and keep little. With this the collector runs less often.
	ballast := make([]byte, 64<<20)
	code := 0
	if rerun && !mutant.Planted {
		code = again()
	} else {
		code = m.Run()
	}
	if dir != "" {
		_ = os.RemoveAll(dir)
	}
	runtime.KeepAlive(ballast)
	os.Exit(code)
}

// again runs this process's tests in a binary with the bugs.
func again() int {
	binary, err := binary()
	if err != nil {
		println(err.Error())
		return 1
	}
	tests := exec.Command(binary, os.Args[1:]...)
	tests.Stdout, tests.Stderr = os.Stdout, os.Stderr
	if tests.Run() != nil {
		return 1
	}
	return 0
}

// dir has the binary, "" before there is one.
var dir string

// binary compiles the tests of the package in the working directory, once.
var binary = sync.OnceValues(func() (string, error) {
	var err error
	if dir, err = os.MkdirTemp("", "mutanttest"); err != nil {
		return "", err
	}
	path := filepath.Join(dir, "mutant.test")
	return path, mutant.Build(mutant.Patches(), "test", "-c", "-ldflags=-s -w", "-o", path, ".")
})
