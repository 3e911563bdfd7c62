package term

import (
	"os"
	"path/filepath"
	"testing"
)

// A buffer may end a write within a character.
func TestEscapingAtAnyBorder(t *testing.T) {
	const text = "ä\x1b]0;title\a\u009b2J\t\u202e\xff€\rb\n"
	const want = `ä\u001b]0;title\u0007\u009b2J` + "\t" + `\u202e\xff€\u000db` + "\n"
	for border := range len(text) {
		file, err := os.Create(filepath.Join(t.TempDir(), "screen"))
		if err != nil {
			t.Fatal(err)
		}
		out := &escaping{file: file}
		for _, part := range []string{text[:border], text[border:]} {
			if n, err := out.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if got, err := os.ReadFile(file.Name()); string(got) != want || file.Close() != nil {
			t.Errorf("at %d: %q, %v", border, got, err)
		}
	}
}
