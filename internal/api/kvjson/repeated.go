package kvjson

import (
	"bytes"
	"encoding/json"
)

// openNames has the names of the objects around a place of a JSON text, the outermost first.
type openNames struct {
	names [][]byte
	// begins has for each object or array that is open where its names begin.
	begins []int
}

// namesMax is more than any form has. Of an object with more, which will be refused
// for that, the others are not compared.
const namesMax = 64

// repeatedName is the offset of the first name in body, which is valid JSON, that
// its object had before, or -1. Decoders drop one of the two values, and take no
// notice of case.
func repeatedName(body []byte) int {
	var open openNames
	for i := 0; i < len(body); i++ {
		switch body[i] {
		case '{', '[':
			open.begins = append(open.begins, len(open.names))
		case '}', ']':
			last := len(open.begins) - 1
			open.names = open.names[:open.begins[last]]
			open.begins = open.begins[:last]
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

// stringEnd is where the string that begins at i ends, behind its quote.
func stringEnd(body []byte, i int) int {
	for i++; body[i] != '"'; i++ {
		if body[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// add adds a name of the innermost object, and reports false if it is there.
func (o *openNames) add(quoted []byte) bool {
	name := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(name, '\\') >= 0 {
		var plain string
		if json.Unmarshal(quoted, &plain) == nil {
			name = []byte(plain)
		}
	}
	siblings := o.names[o.begins[len(o.begins)-1]:]
	if len(siblings) >= namesMax {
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
