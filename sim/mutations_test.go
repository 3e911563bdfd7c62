package sim

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/mutant/mutanttest"
)

var (
	mutationsFlag = flag.String("mutations", "", "hunt those that match; all for all")
	huntFlag      = flag.Uint64("hunt", 1000, "seeds that a mutation may take to be caught")
)

// The source still has the text of each mutation.
func TestMutationsApply(t *testing.T) {
	seen := map[string]bool{}
	for _, m := range allMutations() {
		if seen[m.name] {
			t.Errorf("%s: there are two", m.name)
		}
		seen[m.name] = true
		p := m.patch()
		if _, err := p.Apply("..", nil); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
	for name := range hunts {
		if _, err := mutant.Named(name); err != nil && !seen[name] {
			t.Errorf("%s has a hunt, but is no bug", name)
		}
	}
}

// TestMutations looks for all deliberate bugs, each as its hunt says. tools/mutants calls it; it
// takes long.
func TestMutations(t *testing.T) {
	if *mutationsFlag == "" {
		t.Skip("takes long; -mutations all")
	}
	wanted := regexp.MustCompile(strings.TrimSuffix(*mutationsFlag, "all"))
	var table strings.Builder
	add := func(name, where string, find func(t *testing.T) string) {
		if wanted.MatchString(name) {
			t.Run(name, func(t *testing.T) {
				fmt.Fprintf(&table, "| `%s` | `%s` | %s |\n", name, where, find(t))
			})
		}
	}
	for _, m := range allMutations() {
		add(m.name, path.Dir(m.file), func(t *testing.T) string {
			h := m.hunt()
			if h.test != "" {
				return h.byTest(t, m.build(t, h.dir))
			}
			return h.bySeeds(t, m.build(t, "sim"), "")
		})
	}
	for _, m := range mutant.FoundBySeeds() {
		add(m.String(), "mutant", func(t *testing.T) string {
			h := hunts[m.String()]
			if h.hasProfile {
				mutanttest.Run(t, "^TestMutants$/^"+m.String()+"$")
				return "TestMutants"
			}
			return h.bySeeds(t, mutanttest.Binary(t), m.String())
		})
	}
	t.Logf("\n| bug | where | seeds, and what was seen |\n|---|---|---|\n%s", &table)
}

// allMutations returns the mutations of all files.
func allMutations() []mutation {
	return slices.Concat(mutations, splitMutations, mergeMutations, idleMutations, recoverMutations,
		operatorMutations, tenantMutations)
}

// patch returns the bug as package mutant takes it.
func (m *mutation) patch() mutant.Patch {
	return mutant.Patch{File: m.file, Old: m.old, New: m.new}
}

// build compiles the tests of a directory of the module with the bug.
func (m *mutation) build(t *testing.T, dir string) string {
	binary := filepath.Join(t.TempDir(), "mutant.test")
	// Optimizing would take longer than the seeds that find most bugs.
	err := mutant.Build([]mutant.Patch{m.patch()}, "test", "-c", "-vet=off", "-ldflags=-s -w",
		"-gcflags=github.com/miruvor/...=-N -l -dwarf=false", "-o", binary, "../"+dir)
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// byTest runs the test that has to fail.
func (h hunt) byTest(t *testing.T, binary string) string {
	test := exec.Command(binary, "-test.run=^"+h.test+"$")
	test.Dir, test.Env = "../"+h.dir, append(os.Environ(), "LONG_TESTS=1")
	if out, _ := test.CombinedOutput(); !bytes.Contains(out, []byte("--- FAIL: "+h.test)) {
		t.Errorf("survived %s:\n%s", h.test, out)
		return "survived " + h.test
	}
	return h.test
}

// bySeeds runs a campaign until its first failure, and describes that.
func (h hunt) bySeeds(t *testing.T, binary, named string) string {
	begin := time.Now()
	set := strings.Trim(h.set+","+*setFlag, ",")
	runs := exec.Command(binary, "-test.run=^TestCampaign$", "-test.timeout=0", "-campaign",
		fmt.Sprint("-seeds=", *huntFlag), fmt.Sprint("-first=", *firstFlag), "-failures=1",
		"-shrink=0", "-mutant="+named, "-set="+set, "-steer="+cmp.Or(*steerFlag, h.steer),
		fmt.Sprint("-processes=", *processesFlag))
	out, err := runs.CombinedOutput()
	seeds, _, _ := strings.Cut(regexp.MustCompile(`(?m)^\d+ seeds in`).FindString(string(out)), " ")
	if err == nil {
		t.Errorf("survived %s seeds", seeds)
		return "survived " + seeds
	}
	found := regexp.MustCompile(`(?m)^FAILURE [^:]*: (.{0,100})`).FindStringSubmatch(string(out))
	if found == nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("caught after %s seeds, %v: %s", seeds, time.Since(begin).Round(time.Second), found[1])
	return seeds + ": " + strings.ReplaceAll(found[1], "|", "/")
}
