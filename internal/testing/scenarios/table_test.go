package scenarios

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// page has a row for each scenario.
const page = "docs/internals/known-bugs.md"

var (
	testName   = regexp.MustCompile("`(Test\\w+)`")
	testStart  = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	proves     = regexp.MustCompile(`\bprove(Alone)?\(`)
	mutantName = regexp.MustCompile(`mutant\.([A-Z]\w+)`)
)

// TestPageListsScenarios compares the tables of docs/internals/known-bugs.md with the code: they
// have every scenario, with its bugs, and name only tests that exist.
func TestPageListsScenarios(t *testing.T) {
	scenarios := scenariosHere(t)
	rows := tableRows(t)
	everywhere := testsEverywhere(t)
	for name, bugs := range scenarios {
		row := rows[name]
		if row == "" {
			t.Errorf("%s has no row in %s", name, page)
		}
		for _, bug := range bugs {
			if !strings.Contains(row, "`"+bug+"`") {
				t.Errorf("the row of %s does not name the bug %s", name, bug)
			}
		}
	}
	for name := range rows {
		if !everywhere[name] {
			t.Errorf("%s names %s, and there is no such test", page, name)
		}
	}
}

// TestOtherBugsHaveScenarios: a scenario names each bug that seeds do not find.
func TestOtherBugsHaveScenarios(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	named := map[string]bool{}
	for _, file := range files {
		for _, m := range mutantName.FindAllStringSubmatch(readFile(t, file), -1) {
			named[strings.ToLower(m[1])] = true
		}
	}
	for _, m := range mutant.All()[len(mutant.FoundBySeeds()):] {
		if !named[strings.ReplaceAll(m.String(), "-", "")] {
			t.Errorf("no scenario names the bug %v", m)
		}
	}
}

// scenariosHere returns the scenarios of this package, with the bugs of each.
func scenariosHere(t *testing.T) map[string][]string {
	t.Helper()
	names := map[string]string{}
	for _, m := range mutant.All() {
		names[strings.ReplaceAll(m.String(), "-", "")] = m.String()
	}
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	scenarios := map[string][]string{}
	for _, file := range files {
		if strings.HasPrefix(file, "rules_") {
			continue
		}
		src := readFile(t, file)
		starts := testStart.FindAllStringSubmatchIndex(src, -1)
		for i, at := range starts {
			end := len(src)
			if i+1 < len(starts) {
				end = starts[i+1][0]
			}
			body := src[at[0]:end]
			if !proves.MatchString(body) || strings.Contains(body, "tableRows") {
				continue
			}
			name := src[at[2]:at[3]]
			scenarios[name] = []string{}
			for _, m := range mutantName.FindAllStringSubmatch(body, -1) {
				if bug, ok := names[strings.ToLower(m[1])]; ok {
					scenarios[name] = append(scenarios[name], bug)
				}
			}
		}
	}
	if len(scenarios) < 40 {
		t.Fatalf("only %d scenarios were found", len(scenarios))
	}
	return scenarios
}

// tableRows returns the rows of the table by the tests that they name. Rows of the same
// test are joined.
func tableRows(t *testing.T) map[string]string {
	t.Helper()
	rows := map[string]string{}
	for line := range strings.Lines(readFile(t, "../../../"+page)) {
		if !strings.HasPrefix(line, "|") {
			continue
		}
		for _, m := range testName.FindAllStringSubmatch(line, -1) {
			rows[m[1]] += line
		}
	}
	return rows
}

// testsEverywhere returns all tests of the module.
func testsEverywhere(t *testing.T) map[string]bool {
	t.Helper()
	tests := map[string]bool{}
	for _, root := range []string{"../../../internal", "../../../sim"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, "_test.go") {
				return err
			}
			for _, m := range testStart.FindAllStringSubmatch(readFile(t, path), -1) {
				tests[m[1]] = true
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return tests
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
