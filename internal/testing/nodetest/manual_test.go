package nodetest

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// block is a block of commands (sh) or of settings (yaml) in the manual.
type block struct {
	language string
	lines    []string
}

// readBlocks returns the blocks of a page by its sections, named as in "page.md: Heading". It
// leaves out those that show output (text).
func readBlocks(t *testing.T, page string) map[string][]block {
	data, err := os.ReadFile("../../../docs/guide/" + page)
	if err != nil {
		t.Fatal(err)
	}
	sections, name := map[string][]block{}, ""
	var open *block
	for line := range strings.Lines(strings.ReplaceAll(string(data), "\\\n", "")) {
		line = strings.TrimSpace(line)
		switch language, fence := strings.CutPrefix(line, "```"); {
		case fence && open == nil:
			open = &block{language: language}
		case fence:
			if open.language != "text" {
				sections[name] = append(sections[name], *open)
			}
			open = nil
		case open != nil:
			open.lines = append(open.lines, line)
		case strings.HasPrefix(line, "#"):
			name = page + ": " + strings.TrimLeft(line, "# ")
		}
	}
	return sections
}

// section is a section of the manual that a test follows.
type section struct {
	t      *testing.T
	blocks []block
	done   int
}

func readSection(t *testing.T, name string) *section {
	page, _, _ := strings.Cut(name, ":")
	return &section{t: t, blocks: readBlocks(t, page)[name]}
}

// next carries out the next block, each line on all of some machines, and returns the output.
func (s *section) next(machines ...*machine) string {
	s.t.Helper()
	if s.done++; s.done > len(s.blocks) {
		s.t.Fatalf("the section has only %d blocks", len(s.blocks))
	}
	return s.again(machines...)
}

// again carries out the last block once more.
func (s *section) again(machines ...*machine) string {
	s.t.Helper()
	var out strings.Builder
	b := s.blocks[s.done-1]
	for _, line := range b.lines {
		for _, m := range machines {
			if b.language == "yaml" {
				m.set(line)
			} else {
				out.WriteString(m.run(line))
			}
		}
	}
	return out.String()
}

// follow runs a runbook's test, which must carry out all blocks of the section.
func (r runbook) follow(t *testing.T) {
	doc := readSection(t, r.section)
	if r.test(t, doc); doc.done < len(doc.blocks) {
		t.Errorf("%s: the test does not run %q", r.section, doc.blocks[doc.done].lines)
	}
}

func TestRunbooksAreAllTested(t *testing.T) {
	for _, page := range []string{
		"restore.md", "recover.md", "replace.md", "upgrade.md", "move-in.md", "drill.md",
	} {
		for name := range readBlocks(t, page) {
			if !slices.ContainsFunc(runbooks, func(r runbook) bool { return r.section == name }) {
				t.Errorf("%s: no test runs its commands; add one to runbooks", name)
			}
		}
	}
}
