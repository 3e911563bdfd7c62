package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/miruvor/miruvor/internal/notation"
)

// settingsFile is a YAML file of settings. Values are the text as it was typed: YAML's
// numbers and booleans would change 01, 1e3 and no.
type settingsFile struct {
	path string
	// isEmpty is true if the file has not even a comment, as after a failed write.
	isEmpty bool
	// lines are in the order of the file, followed by those merged with <<.
	lines []fileLine
}

// fileLine is a setting of a file.
type fileLine struct {
	name   string
	number int
	value  *yaml.Node
}

// lineError is an error in a line of a file.
type lineError struct {
	error
	line int
}

func lineErrorf(line int, format string, args ...any) error {
	return lineError{fmt.Errorf(format, args...), line}
}

// place adds the file and the line to an error, and the name of the setting if its
// value is wrong.
func (f *settingsFile) place(name string, err error) error {
	var at lineError
	if !errors.As(err, &at) {
		return err
	}
	if name != "" {
		name += ": "
	}
	return f.errorf(at.line, "%s%w", name, at.error)
}

func (f *settingsFile) errorf(line int, format string, args ...any) error {
	return fmt.Errorf("%s, line %d: %w", f.path, line, fmt.Errorf(format, args...))
}

// readSettingsFile reads the lines of a file. It doesn't check their names.
func readSettingsFile(path string) (*settingsFile, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	f := &settingsFile{path: path, isEmpty: len(bytes.TrimSpace(data)) == 0}
	text, err := notation.Text(data)
	if err != nil {
		return nil, fmt.Errorf("%s, %w", path, err)
	}
	documents := yaml.NewDecoder(bytes.NewReader(text))
	var document, next yaml.Node
	switch err := documents.Decode(&document); {
	case errors.Is(err, io.EOF):
		return f, nil
	case err != nil:
		return nil, f.explain(text, err)
	}
	if err := documents.Decode(&next); err == nil && !isNothing(next.Content[0]) {
		return nil, f.errorf(next.Content[0].Line, "a second document begins here; "+
			"all settings belong in one, so remove the --- before it")
	} else if err != nil && !errors.Is(err, io.EOF) {
		return nil, f.explain(text, err)
	}
	top := resolved(document.Content[0])
	switch {
	case isNothing(top):
		return f, nil
	case top.Kind != yaml.MappingNode:
		return nil, f.notSettings(text, top)
	}
	f.lines, err = membersOf(top, 0)
	return f, f.place("", err)
}

// isNothing reports whether a node has no value: it is empty, ~ or null.
func isNothing(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// resolved returns the target of an alias, or n itself.
func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// nestingMax is more than any setting needs. It also ends aliases that contain
// themselves.
const nestingMax = 4

// membersOf returns the lines of a mapping. Lines merged by << follow, without names
// that exist already.
func membersOf(mapping *yaml.Node, depth int) ([]fileLine, error) {
	if depth > nestingMax {
		return nil, lineErrorf(mapping.Line, "it is nested too deeply")
	}
	var lines, merged []fileLine
	first := map[string]int{}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		name, value := resolved(mapping.Content[i]), resolved(mapping.Content[i+1])
		if name.Kind != yaml.ScalarNode {
			return nil, lineErrorf(mapping.Content[i].Line, "a list or a mapping is no name")
		}
		if name.ShortTag() == "!!merge" {
			more, err := mergedBy(value, depth)
			if err != nil {
				return nil, err
			}
			merged = append(merged, more...)
			continue
		}
		line, folded := mapping.Content[i].Line, notation.Fold(name.Value)
		if before := first[folded]; before != 0 {
			return nil, lineErrorf(line, "%s is set already in line %d", name.Value, before)
		}
		first[folded] = line
		lines = append(lines, fileLine{name.Value, line, value})
	}
	for _, line := range merged {
		if folded := notation.Fold(line.name); first[folded] == 0 {
			first[folded] = line.number
			lines = append(lines, line)
		}
	}
	return lines, nil
}

// mergedBy returns the lines that << adds, from one mapping or several, of which the
// first wins.
func mergedBy(value *yaml.Node, depth int) ([]fileLine, error) {
	if value.Kind == yaml.MappingNode {
		return membersOf(value, depth+1)
	}
	var lines []fileLine
	for _, item := range value.Content {
		if item = resolved(item); item.Kind != yaml.MappingNode {
			break
		}
		more, err := membersOf(item, depth+1)
		if err != nil {
			return nil, err
		}
		lines = append(lines, more...)
	}
	if len(lines) == 0 {
		return nil, lineErrorf(value.Line, "<< needs a mapping")
	}
	return lines, nil
}

// itemsOf returns the values of a node: of a scalar one, of a list its items, and of a
// mapping name=value for each line.
func itemsOf(value *yaml.Node, depth int) ([]string, error) {
	value = resolved(value)
	if depth > nestingMax {
		return nil, lineErrorf(value.Line, "it is nested too deeply")
	}
	var items []string
	switch value.Kind {
	case yaml.SequenceNode:
		for _, item := range value.Content {
			more, err := itemsOf(item, depth+1)
			if err != nil {
				return nil, err
			}
			items = append(items, more...)
		}
		return items, nil
	case yaml.MappingNode:
		lines, err := membersOf(value, depth)
		if err != nil {
			return nil, err
		}
		for _, line := range lines {
			text, err := textOf(line.value)
			if err != nil {
				return nil, err
			}
			items = append(items, line.name+"="+text)
		}
		return items, nil
	}
	text, err := textOf(value)
	return []string{text}, err
}

// hasNoMapping refuses a value that is a mapping, or a list of them. itemsOf would
// convert it to name=value, which only makes sense for the nodes of a cluster.
func hasNoMapping(value *yaml.Node) error {
	value = resolved(value)
	if value.Kind == yaml.MappingNode {
		return lineErrorf(value.Line, "a mapping stands where a value is expected; "+
			"write it without colon and braces, or in quotes")
	}
	for _, item := range value.Content {
		if err := hasNoMapping(item); err != nil {
			return err
		}
	}
	return nil
}

// textOf returns a value as it was typed, or the content of a quoted one.
func textOf(value *yaml.Node) (string, error) {
	text := value.Value
	switch {
	case value.Kind != yaml.ScalarNode:
		return "", lineErrorf(value.Line, "a list or a mapping stands where one value is expected")
	case isNothing(value) && text == "":
		return "", lineErrorf(value.Line, "it is empty; remove the line, or give it a value")
	case isNothing(value):
		return "", lineErrorf(value.Line, "%s stands for no value in YAML; remove it, or write "+
			"%q if the word is meant", text, text)
	case value.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		return strings.TrimRight(text, "\n"), nil
	case value.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) == 0:
		if what := misleading(text); what != "" {
			return "", lineErrorf(value.Line, "%s", what)
		}
	}
	return text, nil
}

// misleading names a character of an unquoted text that looks like another one: a
// quotation mark around it, or a space anywhere. It returns "" if there is none.
func misleading(text string) string {
	first, _ := utf8.DecodeRuneInString(text)
	last, _ := utf8.DecodeLastRuneInString(text)
	for _, r := range text {
		what := notation.Lookalike(r)
		isMark := strings.Contains(what, "quotation mark") || strings.Contains(what, "apostrophe")
		isSpace := strings.Contains(what, "space") || strings.Contains(what, "invisible")
		if isMark && (r == first || r == last) || isSpace {
			return what
		}
	}
	return ""
}
