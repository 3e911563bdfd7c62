package e2e

import (
	"bytes"
	"cmp"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"
)

var (
	all = flag.Bool("all", false, "also run the internals and the exceptions")
	// Most tests wait more than they work.
	jobs = flag.Int("jobs", 2*runtime.GOMAXPROCS(0), "how many tests run at a time")
)

const (
	testsModule = "go.etcd.io/etcd/tests/v3"
	// testTimeout only has to catch a hang.
	testTimeout = "5m"
)

var packages = []string{"common", "e2e"}

func TestEtcd(t *testing.T) {
	if out, err := isolated(t.Context(), "/bin/sh", "-c", ":").CombinedOutput(); err != nil {
		t.Skipf("namespaces are not allowed here: %v %s", err, out)
	}
	s := build(t)
	names := s.list(t)
	checkLists(t, names)
	var running errgroup.Group
	running.SetLimit(*jobs)
	for _, name := range names {
		if !slices.Contains(alone, name) {
			running.Go(func() error { s.run(t, name); return nil })
		}
	}
	_ = running.Wait()
	for _, name := range alone {
		s.run(t, name)
	}
}

func checkLists(t *testing.T, names []string) {
	if count := len(exceptions.tests()); count > exceptionsMax {
		t.Errorf("there are %d exceptions, the limit is %d", count, exceptionsMax)
	}
	listed := slices.Concat(exceptions.tests(), internals.tests(), unrunnable.tests(), alone,
		inMemory)
	for _, name := range listed {
		if !slices.Contains(names, name) {
			t.Errorf("%s is listed, but etcd has no such test", name)
		}
	}
}

// suite is a directory with the programs, and with the certificates that the tests expect in
// ../fixtures.
type suite struct{ dir string }

func (s suite) path(name string) string { return filepath.Join(s.dir, name) }

func build(t *testing.T) suite {
	s := suite{shortTempDir(t, "")}
	if program := os.Getenv("MIRUVOR"); program == "" {
		output(t, "go", "-C", "../..", "build", "-o", s.path("etcd"), ".")
	} else {
		output(t, "cp", program, s.path("etcd"))
	}
	output(t, "go", "build", "-ldflags=-s", "-o", s.dir, "tool")
	for _, name := range packages {
		output(t, "go", "test", "-c", "-vet=off", "-tags=e2e", "-ldflags=-s", "-o", s.path(name),
			testsModule+"/"+name)
	}
	source := output(t, "go", "list", "-m", "-f", "{{.Dir}}", testsModule)
	if err := os.CopyFS(s.path("fixtures"), os.DirFS(source+"/fixtures")); err != nil {
		t.Fatal(err)
	}
	return s
}

// list returns the names of all tests, as "package.Test".
func (s suite) list(t *testing.T) (names []string) {
	for _, name := range packages {
		for test := range strings.FieldsSeq(output(t, s.path(name), "-test.list=^Test")) {
			names = append(names, name+"."+test)
		}
	}
	return names
}

// run runs one of etcd's tests as a subtest.
func (s suite) run(t *testing.T, name string) {
	t.Run(name, func(t *testing.T) {
		reason := unrunnable.reason(name)
		if !*all {
			reason = cmp.Or(reason, internals.reason(name), exceptions.reason(name))
		}
		if reason != "" {
			t.Skip(reason)
		}
		program, test, _ := strings.Cut(name, ".")
		cmd := isolated(t.Context(), s.path(program), "-bin-dir", s.dir, "-test.v",
			"-test.run=^"+test+"$", "-test.timeout="+testTimeout)
		cmd.Dir = shortTempDir(t, s.dir)
		// EXPECT_DEBUG prints the servers' logs.
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + cmd.Dir, "EXPECT_DEBUG=1"}
		if slices.Contains(inMemory, name) {
			cmd.Env = append(cmd.Env, memoryDirEnv+"="+cmd.Dir)
		}
		if testing.Short() {
			cmd.Env = append(cmd.Env, "E2E_TEST_MINIMAL=true")
		}
		// The exit code does not count: it also reports goroutines that the test has left.
		out, err := cmd.CombinedOutput()
		has := func(result string) bool { return bytes.Contains(out, []byte("--- "+result)) }
		switch {
		case !has("PASS: "+test+" ") && !has("SKIP: "+test+" "):
			t.Errorf("%v\n%s", err, out)
		case has("SKIP: "+test) && !has("PASS: "+test+"/"):
			t.Skip("it skips itself")
		}
	})
}

// shortTempDir is t.TempDir with a path that is short enough for Unix sockets.
func shortTempDir(t *testing.T, parent string) string {
	dir, err := os.MkdirTemp(parent, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v", cmd, err)
	}
	return strings.TrimSpace(string(out))
}
