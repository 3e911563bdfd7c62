package pairfile

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/magiconair/properties"

	"github.com/miruvor/miruvor/internal/lazy"
)

// newProperties reads what java.util.Properties does. If the file may be a dump, it warns of the
// first line that would then mean something else.
func newProperties(in *bufio.Reader, isDump bool) *Reader {
	l, r := &lines{in: in, comments: "#!"}, &Reader{Form: "Java properties"}
	pairs := 0
	parse := func(text string) (key, value string, err error) {
		pairs++
		isDump = isDump && l.number == pairs // a dump has no comments
		key, value, err = l.property(text)
		if isDump && r.Warning == "" && text != key+"="+value {
			r.Warning = fmt.Sprintf("line %d is read as Java reads it; a dump of Miruvor 0.2.0 "+
				"needs --format env", l.number)
		}
		return key, value, err
	}
	r.next = func() (Pair, error) { return l.pair(parse) }
	return r
}

// property parses one property. The library gets it as one line with whole characters, because
// it misreads continued keys, continuations before CR LF, and surrogate pairs.
func (l *lines) property(text string) (key, value string, err error) {
	const spaces = " \t\f"
	var joined strings.Builder
	for ; endsInEscape(text); text, _ = l.line() {
		joined.WriteString(strings.TrimLeft(text[:len(text)-1], spaces))
	}
	text = joined.String() + strings.TrimLeft(text, spaces)
	if err := checkText(text); err != nil {
		return "", "", err
	}
	if text, err = joinSurrogates(text); err != nil {
		return "", "", err
	}
	switch {
	case l.isSkipped(text) || text[0] == '=' || text[0] == ':':
		return "", "", errEmptyKey
	case strings.Contains(text, "\r"):
		return "", "", errors.New(`it has a carriage return in the middle: write \r`)
	}
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	parsed, err := loader.LoadBytes([]byte(text))
	if err != nil { // all other causes are ruled out above
		return "", "", errors.New(`\u needs four hexadecimal digits; write \\ for a backslash`)
	}
	key = parsed.Keys()[0]
	value, _ = parsed.Get(key)
	return key, value, nil
}

// surrogates matches escaped halves of UTF-16 pairs. It matches escaped backslashes to skip them.
var surrogates = lazy.Regexp(`\\\\|(\\u[dD][89a-fA-F][[:xdigit:]]{2})+`)

func joinSurrogates(text string) (_ string, err error) {
	text = surrogates().ReplaceAllStringFunc(text, func(escaped string) string {
		if escaped == `\\` {
			return escaped
		}
		whole, failed := textOf([]byte(`"` + escaped + `"`)) // JSON has the same escapes
		if failed != nil {
			err = errors.New(shortened(escaped) + " has only half of a character")
		}
		return string(whole)
	})
	return text, err
}
