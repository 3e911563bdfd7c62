package kvjson

import (
	"encoding/json"
	"strings"
)

// syntaxReasons maps the context in a json.SyntaxError to what was expected there.
var syntaxReasons = []struct{ place, expected string }{
	{"looking for beginning of value", "a value is expected"},
	{"looking for beginning of object key string", "a name in double quotes is expected"},
	{"after object key:value pair", "a comma or } is expected"},
	{"after object key", "a colon is expected"},
	{"after array element", "a comma or ] is expected"},
	{"after top-level value", "the end is expected"},
	{"in literal ", "text needs double quotes; other values are numbers, true, false and null"},
	{"in numeric literal", "a digit is expected"},
	{"in exponent of numeric literal", "a digit is expected"},
	{"after decimal point in numeric literal", "a digit is expected"},
	{`in \u hexadecimal character escape`, "four hexadecimal digits are expected"},
	{"in string escape code", `\ is written as \\`},
	{"in string literal", `a line break is written as \n, a tab as \t`},
}

// SyntaxReason describes the error in terms of JSON, not of Go's parser.
func SyntaxReason(err *json.SyntaxError) string {
	text := strings.TrimPrefix(err.Error(), "invalid character ")
	for _, r := range syntaxReasons {
		char, _, ok := strings.Cut(text, " "+r.place)
		switch {
		case !ok:
		case strings.HasSuffix(r.expected, "expected"):
			return r.expected + ", not " + char
		default:
			return r.expected
		}
	}
	return err.Error()
}
