// Package valuetext makes values readable: Kubernetes' objects as the dashboard shows them, and the
// difference between two versions. Its texts may have control characters.
package valuetext

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"
)

// lines returns a value in a form in which a small change is one of few lines.
func lines(value []byte) []byte {
	var indented bytes.Buffer
	if object, ok := Kubernetes(value); ok {
		return []byte(object.String())
	}
	switch {
	case len(value) == 0:
		return nil
	case depthOf(value) <= depthMax && json.Indent(&indented, value, "", "  ") == nil:
		value = indented.Bytes()
	case !utf8.Valid(value):
		return []byte(hex.Dump(value))
	}
	if !bytes.HasSuffix(value, []byte("\n")) {
		value = append(bytes.Clone(value), '\n')
	}
	return value
}

// depthOf returns about how deeply JSON is nested. Indentation grows with its square.
func depthOf(value []byte) (most int) {
	depth := 0
	for _, c := range value {
		switch c {
		case '[', '{':
			depth++
			most = max(most, depth)
		case ']', '}':
			depth = max(depth-1, 0)
		}
	}
	return most
}

// Diff returns the hunks of a unified diff, or a line that says why there are none.
func Diff(before, after []byte) string {
	if bytes.Equal(before, after) {
		return "(the same value)\n"
	}
	_, hunks, found := strings.Cut(string(diff.Diff("", lines(before), "", lines(after))), "\n@@")
	if !found {
		return "(only its spacing or encoding differs)\n"
	}
	return "@@" + hunks
}
