package pairfile

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Writer writes pairs to a file that NewReader can read.
type Writer interface {
	Write(key, value []byte) error
	// Flush writes the rest.
	Flush() error
}

// NewCSVWriter writes a table with the columns key and value.
func NewCSVWriter(w io.Writer) Writer {
	return &tableWriter{csv: csv.NewWriter(w), cell: safeCell}
}

// NewSheetWriter writes that table for a spreadsheet, which shows all its cells as text.
func NewSheetWriter(w io.Writer) Writer {
	return &tableWriter{csv: csv.NewWriter(w), cell: textCell, mark: markUTF8}
}

// NewEnvWriter writes lines of key=value.
func NewEnvWriter(w io.Writer) Writer { return &lineWriter{bufio.NewWriter(w), envLine} }

// NewPropertiesWriter writes Java's properties, in UTF-8. A comment precedes the first escape, so
// that the file can't pass for one of NewEnvWriter.
func NewPropertiesWriter(w io.Writer) Writer {
	comment := "# Backslashes are Java's escapes.\n"
	return &lineWriter{bufio.NewWriter(w), func(key, value string) (string, error) {
		line := escapeProperty(key, `\ =:#!`) + "=" + escapeProperty(value, `\`)
		if strings.Contains(line, `\`) {
			line, comment = comment+line, ""
		}
		return line, nil
	}}
}

type tableWriter struct {
	csv  *csv.Writer
	cell func(text string) string
	// mark begins the file. Without one, Excel assumes a legacy encoding.
	mark  string
	begun bool
}

func (t *tableWriter) Write(key, value []byte) error {
	if err := t.begin(); err != nil {
		return err
	}
	if err := checkWritable(key, value); err != nil {
		return err
	}
	return t.csv.Write([]string{t.cell(string(key)), t.cell(string(value))})
}

func (t *tableWriter) begin() error {
	if t.begun {
		return nil
	}
	t.begun = true
	return t.csv.Write([]string{t.mark + "key", "value"})
}

// Flush also writes the names of the columns if there was no pair.
func (t *tableWriter) Flush() error {
	err := t.begin()
	t.csv.Flush()
	return errors.Join(err, t.csv.Error())
}

func checkWritable(key, value []byte) error {
	if !utf8.Valid(key) || !utf8.Valid(value) {
		return fmt.Errorf("%q is not text, or its value is not: only %s can hold it", key, JSON)
	}
	return nil
}

type lineWriter struct {
	out  *bufio.Writer
	line func(key, value string) (string, error)
}

func (l *lineWriter) Write(key, value []byte) error {
	if err := checkWritable(key, value); err != nil {
		return err
	}
	line, err := l.line(string(key), string(value))
	if err == nil {
		_, err = fmt.Fprintln(l.out, line)
	}
	return err
}

func (l *lineWriter) Flush() error { return l.out.Flush() }

func envLine(key, value string) (string, error) {
	switch {
	case strings.ContainsAny(key, "=\r\n") || key != strings.TrimSpace(key) || key[0] == '#' ||
		exported().MatchString(key):
		return "", fmt.Errorf("a line of key=value can't hold the key %q: use %s or %s", key, CSV,
			JSON)
	case strings.ContainsAny(value, "\r\n"):
		return "", fmt.Errorf("the value of %q has several lines: use %s or %s", key, CSV, JSON)
	}
	return key + "=" + value, nil
}

// escapeProperty escapes the special characters, those that can't be seen, and a leading space.
func escapeProperty(text, special string) string {
	var b strings.Builder
	for i, r := range text {
		switch {
		case strings.ContainsRune(special, r) || i == 0 && r == ' ':
			b.WriteString(`\` + string(r))
		case r == '\n':
			b.WriteString(`\n`)
		case r <= 0xffff && !unicode.IsPrint(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
