package kvjson

import (
	"encoding/json"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// Clients that store all numbers as floats may write 60 as 60.0 or 6e1. These are
// accepted as integers, unless they are too large for a float to hold exactly.

// parseWhole parses an integer, accepting float notation.
func parseWhole(text string) (int64, bool) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, true
	}
	if !json.Valid([]byte(text)) || numberEnd([]byte(text), 0) < len(text) {
		return 0, false // not a JSON number
	}
	n, err := notation.Whole(text)
	return n, err == nil && n <= int64(kv.RevisionMax) && n >= -int64(kv.RevisionMax)
}

// normalizeIntegers rewrites integers in float notation as plain digits. body must be valid
// JSON. It returns nil if nothing changes.
func normalizeIntegers(body []byte) []byte {
	var plain []byte
	copied := 0
	for i := 0; i < len(body); {
		switch c := body[i]; {
		case c == '"':
			i = stringEnd(body, i)
		case c == '-' || c >= '0' && c <= '9':
			end := numberEnd(body, i)
			text := string(body[i:end])
			if n, ok := parseWhole(text); ok && strconv.FormatInt(n, 10) != text {
				plain = strconv.AppendInt(append(plain, body[copied:i]...), n, 10)
				copied = end
			}
			i = end
		default:
			i++
		}
	}
	if copied == 0 {
		return nil
	}
	return append(plain, body[copied:]...)
}

// numberEnd returns the end offset of the number that starts at i.
func numberEnd(body []byte, i int) int {
	for i < len(body) {
		switch c := body[i]; {
		case c >= '0' && c <= '9', c == '-', c == '+', c == '.', c == 'e', c == 'E':
			i++
		default:
			return i
		}
	}
	return i
}
