package tidy

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var (
	// unusedRow matches a row of the glossary's last table: words, and what to say.
	unusedRow = regexp.MustCompile("(?m)^\\| (`\\w+`(?:, `\\w+`)*) \\| (.+) \\|$")
	// namePart matches a word of a sentence, and of a name in camel case.
	namePart = regexp.MustCompile(`[A-Z]?[a-z]+`)
)

// TestGlossary looks in all Go files for words that docs/reference/glossary.md replaces.
func TestGlossary(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/glossary.md")
	if err != nil {
		t.Fatal(err)
	}
	words := unusedWords(string(page))
	if len(words) < 4 {
		t.Fatalf("the glossary names only %d words", len(words))
	}
	err = walk(os.DirFS("../../.."), func(path, text string) {
		if path == "internal/testing/tidy/glossary_test.go" {
			return
		}
		for _, problem := range saidOtherwise(text, words) {
			t.Errorf("%s: %s", path, problem)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestSaidOtherwise(t *testing.T) {
	words := unusedWords("| `leg`, `errand` | request |\n| word | meaning |")
	got := strings.Join(saidOtherwise("// legal\nvar legDone, errands int", words), "; ")
	if want := "leg: say request; errands: say request"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// unusedWords returns what to say in place of each word.
func unusedWords(page string) map[string]string {
	words := map[string]string{}
	for _, row := range unusedRow.FindAllStringSubmatch(page, -1) {
		for word := range strings.SplitSeq(row[1], ", ") {
			words[strings.Trim(word, "`")] = row[2]
		}
	}
	return words
}

// saidOtherwise finds words in a text, also in the plural.
func saidOtherwise(text string, words map[string]string) []string {
	var found []string
	for _, part := range namePart.FindAllString(text, -1) {
		word := strings.ToLower(part)
		say := words[word]
		if say == "" {
			say = words[strings.TrimSuffix(word, "s")]
		}
		if say != "" {
			found = append(found, word+": say "+say)
		}
	}
	return found
}
