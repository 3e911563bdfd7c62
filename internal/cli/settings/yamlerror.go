package settings

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/miruvor/miruvor/internal/lazy"
)

// yamlMistakes are lines that YAML refuses or misreads, each with a correction.
var yamlMistakes = []struct {
	form   lazy.Pattern
	advice string
}{
	{lazy.Regexp(`^ *\t`), "tabs are not allowed for indentation; use spaces"},
	{lazy.Regexp("^ *```"), "the file has a line with ``` around its settings; remove it"},
	{
		lazy.Regexp("(^|[:,\\[-] +)[@`%&*!]"),
		"a value that begins with @, `, %, &, * or ! needs quotes around it",
	},
	{
		lazy.Regexp(`: +\[[^\]]*\][^ ,\]]`),
		`a value that begins with [ needs quotes around it, as in "[::1]:2379"`,
	},
	{
		lazy.Regexp(`"[^"]*\\`),
		`a backslash in double quotes begins an escape; use single quotes, or \\`,
	},
	{
		lazy.Regexp(`^[^"'#]*: +[^"'#\[{]*: `),
		"a value with a colon and a space in it needs quotes around it",
	},
	{lazy.Regexp(`^[\w-]+ *= *\S`), "a setting is written as name: value, not with ="},
	{lazy.Regexp(`^[\w-]+:[^\s/]`), "a space is missing behind the colon"},
	{lazy.Regexp(`^\w[\w-]*( +[^:]*)?$`), "a colon is missing behind the name"},
	{
		lazy.Regexp(`^ +[\w-]+: `),
		"it is indented below a line that has a value; settings begin at the left",
	},
}

// mistake returns the advice for a line, or "".
func mistake(line string) string {
	line = strings.TrimRight(line, "\r")
	for _, r := range line {
		if what := misleading(string(r)); what != "" {
			return what
		}
	}
	for _, m := range yamlMistakes {
		if m.form().MatchString(line) {
			return m.advice
		}
	}
	return ""
}

var yamlLine = lazy.Regexp(`^yaml: (?:line (\d+): )?`)

// explain explains an error of the YAML parser, which may name the line before the
// wrong one.
func (f *settingsFile) explain(text []byte, err error) error {
	number := 1
	if found := yamlLine().FindStringSubmatch(err.Error()); found != nil && found[1] != "" {
		number, _ = strconv.Atoi(found[1]) // the text has only digits
	}
	lines := strings.Split(string(text), "\n")
	for _, n := range []int{number, number + 1, number - 1, number + 2} {
		if n < 1 || n > len(lines) || strings.HasPrefix(strings.TrimSpace(lines[n-1]), "#") {
			continue
		}
		if advice := mistake(lines[n-1]); advice != "" {
			return f.errorf(n, "%s", advice)
		}
	}
	reason := yamlLine().ReplaceAllString(err.Error(), "")
	if strings.Contains(reason, "unexpected end of stream") {
		reason = "a quotation mark is not closed"
	}
	return f.errorf(number, "it is not YAML: %s", reason)
}

// notSettings explains why a file in YAML has no settings: it is not a mapping.
func (f *settingsFile) notSettings(text []byte, top *yaml.Node) error {
	lines := strings.Split(string(text), "\n")
	if top.Kind == yaml.ScalarNode && top.Line <= len(lines) {
		if advice := mistake(lines[top.Line-1]); advice != "" {
			return f.errorf(top.Line, "%s", advice)
		}
	}
	return f.errorf(top.Line, "settings are lines like name: n1, not a list or a text")
}
