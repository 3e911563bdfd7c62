package pairfile

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/lazy"
)

// dotenv reads key=value. Go's libraries for .env files don't fit: godotenv always expands
// variables and refuses keys such as app/host, and go-envparse has no values of several lines.
type dotenv struct {
	lines
	// syntax is Options.Dotenv.
	syntax string
	// isDump is the result of mayBeDump.
	isDump bool
	reader Reader
}

func newDotenv(in *bufio.Reader, o *Options, isDump bool) *Reader {
	d := &dotenv{lines: lines{in: in, comments: "#"}, syntax: o.Dotenv, isDump: isDump}
	d.reader.Form = "lines of key=value"
	d.reader.next = func() (Pair, error) { return d.pair(d.parse) }
	return &d.reader
}

var (
	exported   = lazy.Regexp(`^(export|declare -x)[ \t]+`)
	assignment = lazy.Regexp(`^(export[ \t]+)?[\w/][\w./-]*[ \t]*=`)
)

func withoutComment(text string) string {
	text, _, _ = strings.Cut(text, " #")
	text, _, _ = strings.Cut(text, "\t#")
	return text
}

func hasComment(text string) bool { return withoutComment(text) != text }

// parse splits a line at its first =. Spaces after the = are removed if there are any before it.
func (d *dotenv) parse(text string) (key, value string, err error) {
	before, value, ok := strings.Cut(text, "=")
	key = exported().ReplaceAllString(strings.Trim(before, " \t"), "")
	switch {
	case !ok:
		err = fmt.Errorf("%q has no =", shortened(text))
	case key == "":
		err = errEmptyKey
	case d.syntax == "" && d.isDump && isOdd(key, value):
		d.reader.Warning = cmp.Or(d.reader.Warning, fmt.Sprintf("line %d is taken as it is; "+
			"--dotenv yes reads it as a .env file", d.number))
	case d.syntax != "no" && strings.Contains(key, ": "):
		err = fmt.Errorf("%q has a colon before its =: write key=value", shortened(text))
	case d.syntax == "yes" && isQuoted(value):
		value, err = d.quoted(strings.TrimLeft(value, " \t"))
	case d.syntax == "yes":
		value, err = d.unquoted(value)
	case d.syntax == "" && (isQuoted(value) || hasComment(value)):
		err = choice("dotenv", "%s has quotes or a comment: say whether they are those of a "+
			".env file, and not a part of the value", shortened(strings.TrimSpace(value)))
	case d.syntax == "" && endsInEscape(value):
		err = choice("dotenv", "it ends with a backslash: say whether that continues the line")
	case strings.TrimRight(before, " \t") != before:
		value = strings.TrimLeft(value, " \t")
	}
	if err != nil {
		return "", "", err
	}
	return key, value, checkText(key, value)
}

// isOdd reports whether a line is more likely in a dump than in a .env file: it has a colon in its
// key, a final backslash, a backtick first, or a quote that does not end.
func isOdd(key, value string) bool {
	if !isQuoted(value) {
		return !hasComment(value) && (strings.Contains(key, ": ") || endsInEscape(value))
	}
	value = strings.TrimLeft(value, " \t")
	return value[0] == '`' || strings.Count(value, value[:1]) == 1
}

// unquoted returns a value without its comment, and with the lines that continue it.
func (d *dotenv) unquoted(text string) (string, error) {
	var value strings.Builder
	for endsInEscape(text) && !hasComment(text) {
		next, _ := d.line()
		if d.isSkipped(next) {
			break // nothing continues it, so it is a path such as C:\temp\
		}
		if assignment().MatchString(next) {
			return "", errors.New("the backslash at its end may belong to the value, or continue " +
				"the line: put the value in single quotes, or join the lines")
		}
		value.WriteString(text[:len(text)-1])
		text = next
	}
	return strings.Trim(value.String()+withoutComment(text), " \t"), nil
}

// quoting is the syntax of values in one kind of quotes.
type quoting struct {
	// open matches a line that has no closing quote.
	open lazy.Pattern
	// closed matches one in which only a comment follows that quote, and captures the text before.
	// loose does so for a later quote, as in "{"a":1}".
	closed, loose lazy.Pattern
	escapes       *strings.Replacer
}

// newQuoting returns the syntax for a quote. char is the pattern of one character inside.
func newQuoting(quote, char string, escapes ...string) *quoting {
	return &quoting{
		open:    lazy.Regexp(`^(?:` + char + `)*$`),
		closed:  lazy.Regexp(`^((?:` + char + `)*)` + quote + `\s*(?:#.*)?$`),
		loose:   lazy.Regexp(`^(.*?)` + quote + `(?:\s+#.*|\s*)$`),
		escapes: strings.NewReplacer(escapes...),
	}
}

var quotings = map[byte]*quoting{
	'"': newQuoting(`"`, `[^"\\]|\\.|\\$`,
		`\\`, `\`, `\"`, `"`, `\$`, "$", `\n`, "\n", `\r`, "\r", `\t`, "\t", "\\\n", ""),
	'\'': newQuoting(`'`, `[^']|'\\''|'"'"'`, `'\''`, `'`, `'"'"'`, `'`), // as shells write '
	'`':  newQuoting("`", "[^`]"),
}

// isQuoted reports whether a value is in quotes. One that only begins with a quoted word is not.
func isQuoted(text string) bool {
	if text = strings.TrimLeft(text, " \t"); text == "" {
		return false
	}
	q, rest := quotings[text[0]], text[1:]
	return q != nil &&
		(q.closed().MatchString(rest) || q.open().MatchString(rest) || q.loose().MatchString(rest))
}

// quoted returns the text in quotes, which may go on in further lines.
func (d *dotenv) quoted(first string) (string, error) {
	q, text := quotings[first[0]], first[1:]
	var value strings.Builder
	for ok := true; q.open().MatchString(text); {
		value.WriteString(text + "\n")
		if text, ok = d.line(); !ok {
			return "", errors.New("the quotes that begin here do not end")
		}
	}
	last := q.closed().FindStringSubmatch(text)
	if last == nil && value.Len() == 0 {
		last = q.loose().FindStringSubmatch(text)
	}
	if last == nil {
		return "", fmt.Errorf("the quotes that begin here end in the middle of line %d", d.number)
	}
	return q.escapes.Replace(value.String() + last[1]), nil
}
