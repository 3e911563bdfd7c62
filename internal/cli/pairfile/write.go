package pairfile

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Writer writes pairs to a file that NewReader can read.
type Writer interface {
	Write(key, value []byte) error
	// Flush writes the rest.
	Flush() error
}

// NewCSVWriter writes a table with the columns key and value.
func NewCSVWriter(w io.Writer) Writer { return &tableWriter{csv: csv.NewWriter(w)} }

// NewEnvWriter writes lines of key=value.
func NewEnvWriter(w io.Writer) Writer { return &lineWriter{out: bufio.NewWriter(w)} }

type tableWriter struct {
	csv   *csv.Writer
	begun bool
}

func (t *tableWriter) Write(key, value []byte) error {
	if err := t.begin(); err != nil {
		return err
	}
	if !utf8.Valid(key) || !utf8.Valid(value) {
		return fmt.Errorf("%q is not text, or its value is not: only %s can hold it", key, JSON)
	}
	return t.csv.Write([]string{safeCell(string(key)), safeCell(string(value))})
}

func (t *tableWriter) begin() error {
	if t.begun {
		return nil
	}
	t.begun = true
	return t.csv.Write([]string{"key", "value"})
}

// Flush also writes the names of the columns if there was no pair.
func (t *tableWriter) Flush() error {
	err := t.begin()
	t.csv.Flush()
	return errors.Join(err, t.csv.Error())
}

type lineWriter struct{ out *bufio.Writer }

func (l *lineWriter) Write(key, value []byte) error {
	k, v := string(key), string(value)
	switch {
	case !utf8.Valid(key) || !utf8.Valid(value):
		return fmt.Errorf("%q is not text, or its value is not: only %s can hold it", key, JSON)
	case strings.ContainsAny(k, "=\r\n") || k != strings.TrimSpace(k) || k[0] == '#' ||
		strings.HasPrefix(k, "export "):
		return fmt.Errorf("a line of key=value can't hold the key %q: use %s or %s", key, CSV, JSON)
	case strings.ContainsAny(v, "\r\n"):
		return fmt.Errorf("the value of %q has several lines: use %s or %s", key, CSV, JSON)
	}
	_, err := fmt.Fprintf(l.out, "%s=%s\n", k, v)
	return err
}

func (l *lineWriter) Flush() error { return l.out.Flush() }
