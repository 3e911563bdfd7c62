package kvjson

import (
	"bytes"
	"encoding/json"
)

// fieldStack holds the field names seen so far in each open JSON object, outermost first.
type fieldStack struct {
	names [][]byte
	// starts has the index in names at which each open object or array starts.
	starts []int
}

// checkedFieldsMax is how many of an object's fields are checked for duplicates. No request type
// has that many, so a larger object is rejected anyway.
const checkedFieldsMax = 64

// findDuplicateField returns the offset of the first duplicate field name in body, or -1. body
// must be valid JSON. encoding/json would silently drop one of the values. It matches
// names case-insensitively, so this check does too.
func findDuplicateField(body []byte) int {
	var open fieldStack
	for i := 0; i < len(body); i++ {
		switch body[i] {
		case '{', '[':
			open.starts = append(open.starts, len(open.names))
		case '}', ']':
			last := len(open.starts) - 1
			open.names = open.names[:open.starts[last]]
			open.starts = open.starts[:last]
		case '"':
			end := stringEnd(body, i)
			rest := bytes.TrimLeft(body[end:], " \t\r\n")
			if len(rest) > 0 && rest[0] == ':' && !open.add(body[i:end]) {
				return i
			}
			i = end - 1
		}
	}
	return -1
}

// stringEnd returns the offset just past the closing quote of the string that starts at i.
// Without such a quote, it is beyond the body.
func stringEnd(body []byte, i int) int {
	for {
		length := bytes.IndexByte(body[i+1:], '"')
		if length < 0 {
			return len(body) + 1
		}
		text := body[i+1:][:length]
		i += 1 + length
		if backslashes := length - len(bytes.TrimRight(text, `\`)); backslashes%2 == 0 {
			return i + 1
		}
	}
}

// add records a field of the innermost object. It returns false for a duplicate.
func (o *fieldStack) add(quoted []byte) bool {
	name := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(name, '\\') >= 0 {
		var plain string
		if json.Unmarshal(quoted, &plain) == nil {
			name = []byte(plain)
		}
	}
	siblings := o.names[o.starts[len(o.starts)-1]:]
	if len(siblings) >= checkedFieldsMax {
		return true
	}
	for _, before := range siblings {
		if bytes.EqualFold(before, name) {
			return false
		}
	}
	o.names = append(o.names, name)
	return true
}
