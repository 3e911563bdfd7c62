package inspect

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
)

// Patterns select the keys that fit one of them. The zero value selects all.
type Patterns struct {
	any *regexp.Regexp
	// prefix begins all those keys.
	prefix string
}

// The bounds of patterns.
const (
	patternsMax     = 100
	patternBytesMax = 1024
)

// patternPart is a wildcard, an escaped character or plain text.
var patternPart = lazy.Regexp(`(?s)/\*\*/|\*+|\?|\\.|/|[^*?\\/]+|\\`)

var wildcards = map[string]string{"/**/": "/(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}

// ParsePatterns reads patterns for whole keys. * is any text without a slash, ? is one such
// character, and ** is any text; /**/ also fits a single slash. A backslash makes the next
// character plain. It returns kv.ErrInvalid.
func ParsePatterns(list []string) (p Patterns, err error) {
	if len(list) > patternsMax {
		return p, kv.Invalid("there are %d patterns, the limit is %d", len(list), patternsMax)
	}
	var expressions []string
	for i, text := range list {
		if text == "" || len(text) > patternBytesMax || !utf8.ValidString(text) {
			return p, kv.Invalid("a pattern must be from 1 to %d bytes of UTF-8", patternBytesMax)
		}
		expression, prefix := translate(text)
		if expressions = append(expressions, expression); i == 0 {
			p.prefix = prefix
		}
		for !strings.HasPrefix(prefix, p.prefix) {
			p.prefix = p.prefix[:len(p.prefix)-1]
		}
	}
	if len(list) > 0 {
		p.any, err = regexp.Compile(`(?s)^(?:` + strings.Join(expressions, "|") + `)$`)
	}
	return p, err
}

// translate returns a pattern as a regular expression, and its text before the first wildcard.
func translate(pattern string) (expression, prefix string) {
	var out strings.Builder
	isPlain := true
	for _, part := range patternPart().FindAllString(pattern, -1) {
		if strings.HasPrefix(part, "**") {
			part = "**"
		}
		if wildcard, ok := wildcards[part]; ok {
			if isPlain && part[0] == '/' {
				prefix += "/"
			}
			out.WriteString(wildcard)
			isPlain = false
			continue
		}
		if len(part) > 1 {
			part = strings.TrimPrefix(part, `\`)
		}
		if out.WriteString(regexp.QuoteMeta(part)); isPlain {
			prefix += part
		}
	}
	return out.String(), prefix
}

func (p Patterns) fit(key []byte) bool { return p.any == nil || p.any.Match(key) }

// narrow returns the part of a range that may have keys which fit, or the range if none does.
func (p Patterns) narrow(keys kv.Range) kv.Range {
	if part := keys.Intersect(kv.PrefixRange([]byte(p.prefix))); p.prefix != "" && !part.Empty() {
		return part
	}
	return keys
}
