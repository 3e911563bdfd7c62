package mutant

import (
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

// Each patch has its place in the source, and each bug a patch.
func TestPatchesApply(t *testing.T) {
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	sources := map[string][]byte{}
	var all strings.Builder
	for _, p := range Patches() {
		source, err := p.Apply(root, sources[p.File])
		if err != nil {
			t.Error(err)
			continue
		}
		sources[p.File] = source
		all.WriteString(p.New)
	}
	for file, source := range sources {
		if _, err := parser.ParseFile(token.NewFileSet(), file, source, 0); err != nil {
			t.Errorf("with its patches: %v", err)
		}
	}
	for _, m := range All() {
		name := strings.ReplaceAll(m.String(), "-", "")
		if !strings.Contains(strings.ToLower(all.String()), "mutant.is(mutant."+name+")") {
			t.Errorf("no patch asks for %v", m)
		}
	}
}
