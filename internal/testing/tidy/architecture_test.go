package tidy

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	// step matches a line of a walk: a file below internal/, and a function in it.
	step = regexp.MustCompile(`(?m)^([\w/]+/\w+\.go) +(\w+) `)
	// mention matches a function and its file in a sentence.
	mention = regexp.MustCompile("`(\\w+)` in `(\\w+/\\w+\\.go)`")
	// packageLine matches a line of the list of packages: its floor, and its name.
	packageLine = regexp.MustCompile(`(?m)^ ?(-?\d+)  (\S+) `)
)

// TestArchitecture looks for the files, functions and packages that ARCHITECTURE.md
// names, and for packages that it leaves out.
func TestArchitecture(t *testing.T) {
	page, err := os.ReadFile("../../../ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range staleWalks(string(page), os.DirFS("../..")) {
		t.Errorf("ARCHITECTURE.md: %s", problem)
	}
	for _, problem := range staleFloors(string(page), floors) {
		t.Errorf("ARCHITECTURE.md: %s", problem)
	}
}

func TestStaleArchitecture(t *testing.T) {
	source := fstest.MapFS{"a/b.go": {Data: []byte("func (x *t) run() {}\nfunc Make[T any]() {}")}}
	page := "a/b.go  run  does\na/b.go  Make  does\na/b.go  walk  does\na/c.go  run  does\n" +
		"`run` in `a/b.go`, `stop` in `a/b.go`\n 1  a  does\n10  old  was\n"
	got := append(staleWalks(page, source),
		staleFloors(page, map[string]int{"internal/a": 2, ".": 10})...)
	want := `a/b.go has no function walk
there is no internal/a/c.go
a/b.go has no function stop
package a is on floor 2, not 1
there is no package old
package . is missing`
	if strings.Join(got, "\n") != want {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
}

// staleWalks returns what a page says of files below internal that is not so.
func staleWalks(page string, internal fs.FS) []string {
	var found []string
	check := func(name, function string) {
		text, err := fs.ReadFile(internal, name)
		declared := regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + function + `[\[(]`)
		switch {
		case err != nil:
			found = append(found, "there is no internal/"+name)
		case !declared.Match(text):
			found = append(found, name+" has no function "+function)
		}
	}
	for _, match := range step.FindAllStringSubmatch(page, -1) {
		check(match[1], match[2])
	}
	for _, match := range mention.FindAllStringSubmatch(page, -1) {
		check(match[2], match[1])
	}
	return found
}

// staleFloors compares a page's list of packages with the floor plan.
func staleFloors(page string, floors map[string]int) []string {
	var found []string
	named := map[string]bool{}
	for _, match := range packageLine.FindAllStringSubmatch(page, -1) {
		name := match[2]
		floor, ok := floors[name]
		if !ok {
			name = "internal/" + name
			floor, ok = floors[name]
		}
		named[name] = true
		switch {
		case !ok:
			found = append(found, "there is no package "+match[2])
		case strconv.Itoa(floor) != match[1]:
			found = append(found,
				fmt.Sprintf("package %s is on floor %d, not %s", match[2], floor, match[1]))
		}
	}
	for name := range floors {
		if !named[name] {
			found = append(found, "package "+name+" is missing")
		}
	}
	return found
}
