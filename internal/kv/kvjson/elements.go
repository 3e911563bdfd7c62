package kvjson

import (
	"bytes"
	"encoding/json"

	"github.com/miruvor/miruvor/internal/notation"
)

// nestingMax is the depth beyond which encoding/json refuses a text before it decodes any of it.
const nestingMax = 10_000

// CountElements returns how many elements all arrays of a body have, and how many the longest has,
// without decoding it. An empty array counts as one. If the body is not JSON, Decode makes no more
// elements than that.
func CountElements(body []byte) (all, longest int) {
	if bytes.HasPrefix(body, []byte{0xff, 0xfe}) || bytes.HasPrefix(body, []byte{0xfe, 0xff}) {
		body, _ = notation.Text(body) // from UTF-16
	}
	open := make([]int, 0, 16) // the lengths of the open arrays, and 0 for each open object
	for i := 0; i < len(body) && len(open) <= nestingMax; i++ {
		switch last := len(open) - 1; body[i] {
		case '"':
			i = stringEnd(body, i) - 1
		case '{':
			open = append(open, 0)
		case '[':
			open, all, longest = append(open, 1), all+1, max(longest, 1)
		case ',':
			if last >= 0 && open[last] > 0 {
				open[last]++
				all, longest = all+1, max(longest, open[last])
			}
		case '}', ']':
			open = open[:max(last, 0)]
		}
	}
	return all, longest
}

// HasValidStructure is json.Valid, except that it does not look into strings, which is much faster
// if they are long.
func HasValidStructure(body []byte) bool {
	rest := make([]byte, 0, 256)
	for {
		at := bytes.IndexByte(body, '"')
		if at < 0 {
			return json.Valid(append(rest, body...))
		}
		end := stringEnd(body, at)
		if end > len(body) {
			return false
		}
		rest, body = append(append(rest, body[:at]...), `""`...), body[end:]
	}
}
