// Package term has what all commands share: types of flags, environment variables, input,
// output, progress bars, signals, error messages and exit codes.
package term

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/lazy"
)

// PrintLines prints a line for each item.
func PrintLines[T any](out io.Writer, items []T, line func(T) string) error {
	var text strings.Builder
	for _, item := range items {
		text.WriteString(line(item))
		text.WriteByte('\n')
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// PrintJSON prints v on one line.
func PrintJSON(out io.Writer, v any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}

// LineMax is the minimum width of a terminal.
const LineMax = 80

// Wrapped breaks text into lines of up to width characters. Longer words stay whole.
func Wrapped(text string, width int, indent string) string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(line)+1+len(word) > width {
			lines, line = append(lines, line), ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return strings.Join(append(lines, line), "\n"+indent)
}

var plainWord = lazy.Regexp(`^[\w%+,./:=@-]+$`)

// Quoted returns an argument quoted for a shell.
func Quoted(arg string) string {
	if plainWord().MatchString(arg) {
		return arg
	}
	return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
}

// Printable returns b unchanged if a terminal shows it exactly, and quoted otherwise.
func Printable(b []byte) string {
	if isPlain(b) {
		return string(b)
	}
	return strconv.Quote(string(b))
}

func isPlain(b []byte) bool {
	odd := func(r rune) bool { return !unicode.IsPrint(r) }
	return len(b) > 0 && utf8.Valid(b) && b[0] != '"' && len(bytes.TrimSpace(b)) == len(b) &&
		!bytes.ContainsFunc(b, odd)
}

// Excerpt is Printable and then Shortened, but quotes no more than it shows.
func Excerpt(b []byte, runesMax int) string {
	end := 0
	for range runesMax + 1 {
		_, size := utf8.DecodeRune(b[end:])
		end += size
	}
	text := string(b[:end])
	if !isPlain(b) {
		text = strconv.Quote(text)
	}
	return Shortened(text, runesMax)
}

// Shortened returns text, truncated to runesMax characters.
func Shortened(text string, runesMax int) string {
	last := 0
	for at := range text {
		if runesMax--; runesMax < 0 {
			return text[:last] + "…"
		}
		last = at
	}
	return text
}

// Field is a line of output: a name and a value.
type Field [2]any

func PrintFields(out io.Writer, fields []Field) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, f := range fields {
		fmt.Fprintf(table, "%s\t%v\n", f[0], f[1])
	}
	return table.Flush()
}
