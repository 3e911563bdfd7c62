package pairfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/miruvor/miruvor/internal/notation"
)

// foreign has the first bytes of files that are not text.
var foreign = map[string]string{
	"PK\x03\x04":       "this is a spreadsheet or a zip file: save the table as CSV",
	"\xd0\xcf\x11\xe0": "this is an old spreadsheet: save the table as CSV",
	"\x1f\x8b":         "this is compressed: unpack it first, as with gunzip",
	"\x28\xb5\x2f\xfd": "this is compressed: unpack it first, as with unzstd",
}

// decode converts r to UTF-8, with lines that end with a line feed.
func decode(r io.Reader, name string) (*bufio.Reader, error) {
	in := bufio.NewReaderSize(r, sampleBytes)
	head, err := in.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	for first, what := range foreign {
		if bytes.HasPrefix(head, []byte(first)) {
			return nil, errors.New(what)
		}
	}
	if name == "" && bytes.IndexByte(head[:min(len(head), 2)], 0) >= 0 {
		return nil, choice("encoding", "this begins with a zero byte, as UTF-16 without a byte "+
			"order mark does: say which encoding the file has")
	}
	unmarked, err := encodingOf(name)
	if err != nil {
		return nil, err
	}
	begins := func(mark string) bool { return bytes.HasPrefix(head, []byte(mark)) }
	isUTF8 := begins(markUTF8) || unmarked == encoding.Nop &&
		!begins("\xff\xfe") && !begins("\xfe\xff")
	text := notation.Decoder(unmarked).Reader(in)
	if !isUTF8 {
		text = transform.NewReader(text, &undamaged{})
	}
	in = bufio.NewReaderSize(text, sampleBytes)
	head, err = in.Peek(sampleBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if bytes.IndexByte(head, '\r') >= 0 && bytes.IndexByte(head, '\n') < 0 {
		return bufio.NewReaderSize(&returns{in}, sampleBytes), nil
	}
	return in, nil
}

// markUTF8 is the byte order mark that Windows puts before UTF-8.
const markUTF8 = "\ufeff"

// encodingOf returns the encoding with a name, by default UTF-8. That keeps invalid bytes, so that
// an error can name their line.
func encodingOf(name string) (encoding.Encoding, error) {
	wanted := plainName(name)
	switch wanted {
	case "", "utf8":
		return encoding.Nop, nil
	case "utf16", "utf16le":
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), nil
	case "utf16be":
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), nil
	case "ansi", "cp1252":
		wanted = "windows1252" // what Windows in western Europe and America means by it
	case "latin1":
		wanted = "iso88591"
	}
	for _, e := range charmap.All {
		if m, ok := e.(*charmap.Charmap); ok && plainName(m.String()) == wanted {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the encoding %q is not known: UTF-8, UTF-16LE, UTF-16BE, "+
		"windows-1252, iso-8859-1 and others of the kind are", name)
}

// plainName returns only the letters and digits of a name.
func plainName(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return -1
	}, strings.ToLower(name))
}

// undamaged refuses the U+FFFD that a decoder puts in place of bytes that it can't convert.
type undamaged struct {
	transform.NopResetter
	lines int
}

// Transform implements transform.Transformer.
func (u *undamaged) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	written, read, err = encoding.UTF8Validator.Transform(dst, src, atEOF) // whole characters
	before, _, found := bytes.Cut(dst[:written], []byte("\ufffd"))
	if u.lines += bytes.Count(before, []byte{'\n'}); found {
		return 0, 0, fmt.Errorf("line %d has bytes that are no character in the file's encoding: "+
			"it is cut off or damaged, or has another encoding", u.lines+1)
	}
	return written, read, err
}

// returns converts carriage returns to line feeds, if only the former end lines.
type returns struct{ from io.Reader }

// Read implements io.Reader.
func (r *returns) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// checkText refuses text that was decoded wrongly.
func checkText(texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return choice("encoding", "%q is not UTF-8: say which encoding the file has",
				shortened(text))
		}
	}
	return nil
}

// checkUnjoined refuses a line or row that begins with a byte order mark.
func checkUnjoined(text string) error {
	if strings.HasPrefix(text, markUTF8) {
		return errors.New("it begins with a byte order mark (U+FEFF), as where two files were " +
			"joined: remove the mark, or load each file by itself")
	}
	return nil
}

// shortened shortens text for messages.
func shortened(text string) string {
	const most = 40
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}
