package kvjson

import (
	"encoding/base64"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/kv"
)

// encode returns b as text, or in base64 if it is not valid UTF-8. The other result is
// nil.
func encode(b []byte) (text, inBase64 *string) {
	if utf8.Valid(b) {
		return new(string(b)), nil
	}
	return nil, new(base64.StdEncoding.EncodeToString(b))
}

// decode reads a field that was given as text or in base64, not both. It returns nil if
// it was not given.
func decode(name string, text, inBase64 *string) ([]byte, error) {
	switch {
	case text != nil && inBase64 != nil:
		return nil, kv.Invalid("%s and %s_base64 exclude each other", name, name)
	case text != nil:
		return append([]byte{}, *text...), nil
	case inBase64 != nil:
		b, err := base64.StdEncoding.DecodeString(*inBase64)
		if err != nil {
			return nil, kv.Invalid("%s_base64: %v", name, err)
		}
		return b, nil
	}
	return nil, nil
}

const hex = "0123456789abcdef"

// AppendField appends a JSON member with the value b. Unless b is valid UTF-8, it uses
// base64 and adds _base64 to the name.
func AppendField(dst []byte, name string, b []byte) []byte {
	return appendField(dst, name, b, nil)
}

// Drain may write out and empty a buffer, and returns it. It is called between the pieces of a long
// value, so that its JSON is never whole in memory. It may be nil.
type Drain func(buf []byte) []byte

// pieceBytes is a multiple of three, so the base64 of a piece has no padding.
const pieceBytes = 12 << 10

func appendField(dst []byte, name string, b []byte, drain Drain) []byte {
	dst = append(append(dst, '"'), name...)
	encode := appendEscaped
	if !utf8.Valid(b) {
		dst, encode = append(dst, "_base64"...), appendBase64
	}
	dst = append(dst, `":"`...)
	for ; drain != nil && len(b) > pieceBytes; b = b[pieceBytes:] {
		dst = drain(encode(dst, b[:pieceBytes]))
	}
	return append(encode(dst, b), '"')
}

func appendBase64(dst, b []byte) []byte { return base64.StdEncoding.AppendEncode(dst, b) }

// AppendString appends b, which is valid UTF-8, as a JSON string. Only what
// JSON forbids is escaped.
func AppendString(dst, b []byte) []byte {
	return append(appendEscaped(append(dst, '"'), b), '"')
}

func appendEscaped(dst, b []byte) []byte {
	done := 0
	for i, c := range b {
		if c >= 0x20 && c != '"' && c != '\\' {
			continue
		}
		dst = append(dst, b[done:i]...)
		done = i + 1
		switch c {
		case '"', '\\':
			dst = append(dst, '\\', c)
		case '\n':
			dst = append(dst, '\\', 'n')
		case '\r':
			dst = append(dst, '\\', 'r')
		case '\t':
			dst = append(dst, '\\', 't')
		default:
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
		}
	}
	return append(dst, b[done:]...)
}
