package notation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Byte order marks.
var (
	bomUTF8  = []byte{0xef, 0xbb, 0xbf}
	bomUTF16 = map[string]binary.ByteOrder{
		"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian,
	}
)

// Text converts UTF-8 or UTF-16 to UTF-8 without a byte order mark. The result may alias
// data. An error names the line of the invalid byte.
func Text(data []byte) ([]byte, error) {
	if order := orderUTF16(data); order != nil {
		return fromUTF16(data, order)
	}
	text := bytes.TrimPrefix(data, bomUTF8)
	if utf8.Valid(text) {
		return text, nil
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

// orderUTF16 returns data's byte order, or nil if it is not UTF-16. Without a byte order
// mark it relies on the first character being ASCII, as it is in all our formats.
func orderUTF16(data []byte) binary.ByteOrder {
	if len(data) < 2 {
		return nil
	}
	switch order := bomUTF16[string(data[:2])]; {
	case order != nil:
		return order
	case data[0] != 0 && data[1] == 0:
		return binary.LittleEndian
	case data[0] == 0 && data[1] != 0:
		return binary.BigEndian
	}
	return nil
}

func fromUTF16(data []byte, order binary.ByteOrder) ([]byte, error) {
	if len(data)%2 != 0 {
		return nil, errors.New("it is UTF-16, but ends in the middle of a character")
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	text := []byte(string(utf16.Decode(units)))
	text = bytes.TrimPrefix(text, bomUTF8)
	if at := bytes.IndexRune(text, utf8.RuneError); at >= 0 {
		return nil, fmt.Errorf("line %d: a character is not UTF-16; save the text as UTF-8",
			Line(text, at))
	}
	return text, nil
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
