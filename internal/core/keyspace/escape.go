package keyspace

import (
	"bytes"
	"slices"
)

// A zero byte of the key becomes escape escapedZero, and the key ends with
// escape terminator. The terminator sorts below everything that can follow
// in a longer key, which is what keeps the order.
const (
	escape      = 0x00
	terminator  = 0x01
	escapedZero = 0xff
)

// appendEscaped appends esc(key).
func appendEscaped(buf, key []byte) []byte {
	for {
		i := bytes.IndexByte(key, escape)
		if i < 0 {
			break
		}
		buf = append(buf, key[:i]...)
		buf = append(buf, escape, escapedZero)
		key = key[i+1:]
	}
	buf = append(buf, key...)
	return append(buf, escape, terminator)
}

// escapedLen returns the length of the escaped key at the start of b, with its
// terminator. plain means that the key has no zero byte, so that it needs no
// unescaping.
func escapedLen(b []byte) (length int, plain bool, err error) {
	plain = true
	for i := 0; ; {
		j := bytes.IndexByte(b[i:], escape)
		if j < 0 || i+j+1 == len(b) {
			return 0, false, corrupt("key has no end", b)
		}
		i += j + 2
		switch b[i-1] {
		case terminator:
			return i, plain, nil
		case escapedZero:
			plain = false
		default:
			return 0, false, corrupt("key has an unknown escape", b)
		}
	}
}

// unescape is the inverse of appendEscaped on what escapedLen measured. The result
// aliases b when the key is plain.
func unescape(b []byte, plain bool) []byte {
	b = b[:len(b)-2]
	if plain {
		return b[:len(b):len(b)]
	}
	key := make([]byte, 0, len(b))
	for {
		i := bytes.IndexByte(b, escape)
		if i < 0 {
			return slices.Clip(append(key, b...))
		}
		key, b = append(key, b[:i+1]...), b[i+2:]
	}
}
