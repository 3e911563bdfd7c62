package pairfile

import (
	"strings"

	"github.com/miruvor/miruvor/internal/lazy"
)

// NewEnvWriter writes no quotes and no escapes, and release 0.2.0 used it for .properties too.
// Other programs read some of its lines differently, so a reader has to recognize its files.

var (
	// spansLines matches the signs of a value of several lines.
	spansLines = lazy.Regexp("(?m)[ \t,]\\\\$|=[\"'`][^\"'`\n]*\n[^\"'`]*[^=\"'`][\"'`]$")
	// unlikeJava matches what Java would read as nobody means it: keys such as user:1 or
	// "first name", a backslash that it would drop, and escaped quotes in JSON.
	unlikeJava = lazy.Regexp(`(?m)^[^=:\s\\]+[ :][^=\s\\?;]+=|` +
		`[^\\]\\[A-Z\d.a-eg-mo-qsv-z]|=[{[]+".*[^\\]\\"`)
)

// mayBeDump reports whether NewEnvWriter may have written a sample: it has only lines of key=value,
// sorted by key.
func mayBeDump(sample string) bool {
	last := ""
	for line := range strings.Lines(sample) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		if key <= last {
			return false
		}
		if written, err := envLine(key, value); err != nil || written+"\n" != line {
			return false
		}
		last = key
	}
	return !spansLines().MatchString(sample)
}

// isUnlikeJava reports whether a sample makes more sense without Java's rules.
func isUnlikeJava(sample string) bool {
	return unlikeJava().MatchString(sample) && !strings.Contains(sample, `\:`) &&
		!strings.Contains(sample, `\=`)
}
