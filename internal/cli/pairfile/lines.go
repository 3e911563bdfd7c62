package pairfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
)

// lines reads key=value. It skips empty lines, and those that begin with #.
type lines struct {
	in      *bufio.Reader
	options *Options
	line    int
}

func newLines(in *bufio.Reader, o *Options) *Reader {
	l := &lines{in: in, options: o}
	return &Reader{Form: "lines of key=value", next: l.next}
}

func (l *lines) next() (Pair, error) {
	for {
		text, err := l.in.ReadString('\n')
		if text == "" || err != nil && !errors.Is(err, io.EOF) {
			return Pair{}, err
		}
		l.line++
		text = strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r")
		if trimmed := strings.TrimSpace(text); trimmed == "" || trimmed[0] == '#' {
			continue
		}
		key, value, err := l.split(text)
		if err == nil {
			err = checkText(l.line, key, value)
		} else {
			err = fmt.Errorf("line %d: %w", l.line, err)
		}
		return Pair{Key: []byte(key), Value: []byte(value), Line: l.line}, err
	}
}

// split splits a line at its first =. It removes spaces around the = if there are any
// before it.
func (l *lines) split(text string) (key, value string, err error) {
	key, value, ok := strings.Cut(text, "=")
	if !ok {
		return "", "", fmt.Errorf("%q has no =", shortened(text))
	}
	if trimmed := strings.TrimRight(key, " \t"); trimmed != key {
		key, value = trimmed, strings.TrimLeft(value, " \t")
	}
	key = strings.TrimLeft(key, " \t")
	if name, ok := strings.CutPrefix(key, "export "); ok {
		key = strings.TrimLeft(name, " \t")
	}
	if key == "" {
		return "", "", errors.New("the key is empty")
	}
	value, err = l.value(value)
	return key, value, err
}

// value returns the text after =, without the quotes or the comment of a .env file.
func (l *lines) value(text string) (string, error) {
	plain := unquoted(text)
	if plain == strings.TrimSpace(text) || l.options.Dotenv == "no" {
		return text, nil
	}
	if l.options.Dotenv == "yes" {
		return plain, nil
	}
	return "", choice("dotenv", "%s has quotes or a comment: say whether they are those of a "+
		".env file, and not a part of the value", shortened(text))
}

// unquoted returns a value as programs read it from a .env file.
func unquoted(text string) string {
	text = strings.TrimSpace(text)
	if text == "" {
		return text
	}
	switch quote := text[0]; quote {
	case '"', '\'':
		end := strings.LastIndexByte(text, quote)
		rest := strings.TrimSpace(text[end+1:])
		if end == 0 || rest != "" && rest[0] != '#' {
			return text
		}
		if text = text[1:end]; quote == '"' {
			text = escapes.Replace(text)
		}
		return text
	}
	if at := strings.Index(strings.ReplaceAll(text, "\t#", " #"), " #"); at >= 0 {
		text = strings.TrimRight(text[:at], " \t")
	}
	return text
}

// escapes replaces the escapes in double quotes.
var escapes = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\$`, "$", `\n`, "\n", `\r`, "\r",
	`\t`, "\t")
