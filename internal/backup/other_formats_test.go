package backup

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestForeignFiles: files that people take for a backup are refused with their kind.
func TestForeignFiles(t *testing.T) {
	for file, want := range map[string]string{
		"":                         "it is empty",
		"MIRU":                     "it ends here, inside the header",
		"\x1f\x8b\x08\x00\x00":     "gunzip -c",
		"\x28\xb5\x2f\xfd rest":    "zstd -dc",
		"SQLite format 3\x00\x10":  "a database of SQLite",
		"curl: (7) couldn't":       `it begins with "curl: (7) couldn't"`,
		strings.Repeat("x", 1<<10): `begins with "` + strings.Repeat("x", 32) + `"`,
	} {
		_, err := Read("f", strings.NewReader(file), Sink{})
		known := errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrInvalid)
		if !known || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q is refused with %v, want %s", file, err, want)
		}
	}
}
