package tidy

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	// pageLink matches a link of Markdown, and an image.
	pageLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	// pageName matches a page of docs/ that source names in passing.
	pageName = regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
	// sourceFile matches a Go file that a page names, from the root or from internal/.
	sourceFile = regexp.MustCompile("`((?:\\w+/)+\\w+\\.go)`")
	heading    = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	// unanchored is what GitHub leaves out of a heading's anchor.
	unanchored = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	codeBlock  = regexp.MustCompile("(?ms)^```.*?^```")
)

// TestLinks follows every link between the pages of this repository, down to the
// heading, and looks for the Go files that pages name, and the pages that Go files do.
func TestLinks(t *testing.T) {
	for _, problem := range brokenLinks(t, os.DirFS("../../..")) {
		t.Error(problem)
	}
}

func TestBrokenLinks(t *testing.T) {
	page := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	tree := fstest.MapFS{
		"a.md": page("# One `two`, --three\n[x](docs/b.md#four) [y](#one-two---three) " +
			"`x/f.go` `x/g.go`"),
		"internal/x/f.go": page("package x"),
		"docs/b.md":       page("## Four\n```sh\n# five\n```\n[x](../c.md) [y](#five) [z](https://a.b/c.md)"),
		"d.go":            page("// docs/b.md and docs/e.md"),
	}
	got := strings.Join(brokenLinks(t, tree), "\n")
	want := "a.md: there is no x/g.go\nd.go: there is no docs/e.md\ndocs/b.md: there is no c.md\n" +
		"docs/b.md: docs/b.md has no heading for #five"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func brokenLinks(t *testing.T, tree fs.FS) []string {
	t.Helper()
	var broken []string
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if entry != nil && entry.Name() == "node_modules" {
			return fs.SkipDir // what npm has put there
		}
		ext := path.Ext(name)
		if err != nil || entry.IsDir() || ext != ".md" && ext != ".go" {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		links := pageName.FindAllString(string(text), -1)
		if ext == ".md" {
			links = linksOf(name, string(text))
			for _, match := range sourceFile.FindAllStringSubmatch(string(text), -1) {
				if _, err := fs.Stat(tree, "internal/"+match[1]); err != nil {
					links = append(links, match[1])
				}
			}
		} else if strings.HasSuffix(name, "_test.go") {
			return nil
		}
		for _, link := range links {
			if problem := follow(tree, link); problem != "" {
				broken = append(broken, name+": "+problem)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return broken
}

// linksOf returns where the links of a page lead in the repository.
func linksOf(page, text string) []string {
	var links []string
	for _, match := range pageLink.FindAllStringSubmatch(prose(text), -1) {
		target, anchor, _ := strings.Cut(match[1], "#")
		switch {
		case strings.Contains(target, ":"):
			continue
		case target == "":
			target = page
		default:
			target = path.Join(path.Dir(page), target)
		}
		links = append(links, target+"#"+anchor)
	}
	return links
}

// prose is a page without its blocks of code, whose comments are no headings.
func prose(text string) string { return codeBlock.ReplaceAllString(text, "") }

// follow returns what is wrong with a link from the root, or nothing.
func follow(tree fs.FS, link string) string {
	target, anchor, _ := strings.Cut(link, "#")
	if _, err := fs.Stat(tree, target); err != nil {
		return "there is no " + target
	}
	if anchor == "" {
		return ""
	}
	text, err := fs.ReadFile(tree, target)
	if err != nil {
		return err.Error()
	}
	for _, match := range heading.FindAllStringSubmatch(prose(string(text)), -1) {
		name := strings.ToLower(unanchored.ReplaceAllString(match[1], ""))
		if strings.ReplaceAll(name, " ", "-") == anchor {
			return ""
		}
	}
	return target + " has no heading for #" + anchor
}
