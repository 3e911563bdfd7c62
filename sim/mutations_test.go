package sim

import (
	"flag"
	"fmt"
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
}

// TestMutations looks for all deliberate bugs with ordinary seeds and configurations,
// changed only by -set. tools/mutants calls it; it takes long.
func TestMutations(t *testing.T) {
	if *mutationsFlag == "" {
		t.Skip("takes long; -mutations all")
	}
	wanted := regexp.MustCompile(strings.TrimSuffix(*mutationsFlag, "all"))
	var table strings.Builder
	hunt := func(name, where string, binary func(t *testing.T) string, named, set string) {
		if !wanted.MatchString(name) {
			return
		}
		t.Run(name, func(t *testing.T) {
			caught := huntWith(t, binary(t), named, set)
			fmt.Fprintf(&table, "| `%s` | `%s` | %s |\n", name, where, caught)
		})
	}
	for _, m := range allMutations() {
		set := *setFlag
		if slices.Contains(recoverMutations, m) {
			set = strings.TrimSuffix("recover=true,"+set, ",")
		}
		hunt(m.name, path.Dir(m.file), m.build, "", set)
	}
	for _, m := range mutant.FoundBySeeds() {
		hunt(m.String(), "mutant", mutanttest.Binary, m.String(), *setFlag)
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

// build compiles the simulator with the bug.
func (m *mutation) build(t *testing.T) string {
	binary := filepath.Join(t.TempDir(), "sim.test")
	err := mutant.Build([]mutant.Patch{m.patch()},
		"test", "-c", "-ldflags=-s -w", "-o", binary, ".")
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// huntWith runs a campaign until its first failure, and describes that.
func huntWith(t *testing.T, binary, named, set string) string {
	begin := time.Now()
	runs := exec.Command(binary, "-test.run=^TestCampaign$", "-test.timeout=0", "-campaign",
		fmt.Sprint("-seeds=", *huntFlag), fmt.Sprint("-first=", *firstFlag), "-failures=1",
		"-shrink=0", "-mutant="+named, "-set="+set, fmt.Sprint("-processes=", *processesFlag))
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
