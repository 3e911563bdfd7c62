package notation

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// Decoder converts text to UTF-8. A byte order mark names its encoding, and is removed. Text
// without one is in the encoding unmarked; encoding.Nop leaves its bytes as they are.
func Decoder(unmarked encoding.Encoding) *encoding.Decoder {
	return &encoding.Decoder{Transformer: unicode.BOMOverride(unmarked.NewDecoder())}
}

// TextReader reads text through Decoder.
func TextReader(r io.Reader) io.Reader { return Decoder(encoding.Nop).Reader(r) }

// ReadText reads a file through Decoder.
func ReadText(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Decoder(encoding.Nop).Bytes(data)
}

// Text converts data by Decoder, and refuses a result that is not UTF-8. The error names the line.
func Text(data []byte) ([]byte, error) {
	text, err := Decoder(encoding.Nop).Bytes(data)
	if err != nil || utf8.Valid(text) {
		return text, err
	}
	for at := 0; ; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size <= 1 {
			return nil, fmt.Errorf("line %d: the byte 0x%02X is not UTF-8; save the text as UTF-8",
				Line(text, at), text[at])
		}
		at += size
	}
}

// Line returns the 1-based line number of an offset in text.
func Line(text []byte, offset int) int {
	return 1 + bytes.Count(text[:min(max(offset, 0), len(text))], []byte{'\n'})
}

// lookalikes are characters that word processors and web pages substitute for ASCII
// punctuation and spaces.
var lookalikes = []struct{ runes, what, instead string }{
	{"\u00a0\u2007\u202f", "a non-breaking space", "write an ordinary one"},
	{
		"\u2002\u2003\u2004\u2005\u2006\u2008\u2009\u200a\u3000",
		"a typographic space", "write an ordinary one",
	},
	{"\u200b\u200c\u200d\u2060\ufeff", "an invisible character", "remove it"},
	{"“”„‟«»", "a typographic quotation mark", `write "`},
	{"‘’‚‛", "a typographic apostrophe", "write '"},
	{"\u2010\u2011\u2012\u2013\u2014\u2015\u2212", "a typographic dash", "write -"},
	{"\uff1a", "a wide colon", "write :"},
}

// Lookalike returns an explanation and a fix if r is easily mistaken for ASCII syntax,
// and otherwise "".
func Lookalike(r rune) string {
	for _, group := range lookalikes {
		if r >= utf8.RuneSelf && strings.ContainsRune(group.runes, r) {
			return fmt.Sprintf("%U is %s; %s", r, group.what, group.instead)
		}
	}
	return ""
}
