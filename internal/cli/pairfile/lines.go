package pairfile

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
)

// lines reads a file in which each pair begins on a line of its own.
type lines struct {
	in *bufio.Reader
	// comments has the characters that begin a line of comment.
	comments string
	// number is that of the last line that was read.
	number int
	// err ends the file; it is io.EOF if all is well.
	err error
}

// line returns the next line without its end, and reports whether there is one.
func (l *lines) line() (text string, ok bool) {
	if l.err == nil {
		text, l.err = l.in.ReadString('\n')
		l.number++
	}
	return strings.TrimRight(text, "\r\n"), text != ""
}

func (l *lines) isSkipped(text string) bool {
	text = strings.TrimSpace(text)
	return text == "" || strings.IndexByte(l.comments, text[0]) >= 0
}

// pair gives the first line of the next pair to parse, which reads any further ones.
func (l *lines) pair(parse func(first string) (key, value string, err error)) (Pair, error) {
	text, ok := l.line()
	for ok && l.isSkipped(text) {
		text, ok = l.line()
	}
	if !ok {
		return Pair{}, l.err
	}
	first := l.number
	key, value, err := parse(text)
	err = cmp.Or(checkUnjoined(text), err)
	switch {
	case l.err != nil && !errors.Is(l.err, io.EOF):
		return Pair{}, l.err
	case err != nil:
		return Pair{}, fmt.Errorf("line %d: %w", first, err)
	}
	return Pair{Key: []byte(key), Value: []byte(value), Line: first}, nil
}

// endsInEscape reports whether text ends with a backslash that is not escaped itself.
func endsInEscape(text string) bool {
	return (len(text)-len(strings.TrimRight(text, `\`)))%2 == 1
}
