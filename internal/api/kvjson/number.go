package kvjson

import (
	"encoding/json"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// Programs that hold all numbers as floats write 60 as 60.0 or 6e1. That is a whole
// number, unless it is so large that a float has lost digits of it.

// wholeOf reads a whole number, also in the forms of floats.
func wholeOf(text string) (int64, bool) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, true
	}
	if !json.Valid([]byte(text)) || numberEnd([]byte(text), 0) < len(text) {
		return 0, false // it is no number of JSON's
	}
	n, err := notation.Whole(text)
	return n, err == nil && n <= int64(kv.RevisionMax) && n >= -int64(kv.RevisionMax)
}

// plainNumbers is body, which is valid JSON, with its whole numbers in digits alone.
// It is nil if they are so already.
func plainNumbers(body []byte) []byte {
	var plain []byte
	copied := 0
	for i := 0; i < len(body); {
		switch c := body[i]; {
		case c == '"':
			i = stringEnd(body, i)
		case c == '-' || c >= '0' && c <= '9':
			end := numberEnd(body, i)
			text := string(body[i:end])
			if n, ok := wholeOf(text); ok && strconv.FormatInt(n, 10) != text {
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

// numberEnd is where the number that begins at i ends.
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
