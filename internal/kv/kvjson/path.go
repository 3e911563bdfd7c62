package kvjson

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unicode"
)

// level is an enclosing object or array during a scan.
type level struct {
	// name is an object's current field, index an array's current element.
	name  string
	index int
	array bool
	// named is true between a field name and its value.
	named bool
}

// pathAt returns the path to the value in body whose first token ends at offset: names
// of members, with the index after a name whose value is an array. It is nil for the
// whole body.
func pathAt(body []byte, offset int64) []string {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	var enclosing []level
	for {
		token, err := decoder.Token()
		if err != nil {
			return nil
		}
		delim, _ := token.(json.Delim)
		if delim == '}' || delim == ']' {
			enclosing = enclosing[:len(enclosing)-1]
			continue
		}
		if len(enclosing) > 0 && enclosing[len(enclosing)-1].isName(token) {
			continue
		}
		if decoder.InputOffset() >= offset {
			return names(enclosing)
		}
		if delim != 0 {
			enclosing = append(enclosing, level{array: delim == '[', index: -1})
		}
	}
}

// isName consumes a token and reports whether it is a field name.
func (l *level) isName(token json.Token) bool {
	switch {
	case l.array:
		l.index++
	case l.named:
		l.named = false
	default:
		l.name, _ = token.(string)
		l.named = true
	}
	return l.named
}

func names(enclosing []level) []string {
	var list []string
	for _, l := range enclosing {
		if last := len(list) - 1; l.array && last >= 0 {
			list[last] += " " + strconv.Itoa(l.index)
		} else {
			list = append(list, l.name)
		}
	}
	return list
}

// fieldNames splits a field path from encoding/json, dropping the names of Go structs.
// The path has no array indexes.
func fieldNames(field string) []string {
	var list []string
	for name := range strings.SplitSeq(field, ".") {
		if name != "" && !unicode.IsUpper(rune(name[0])) {
			list = append(list, name)
		}
	}
	return list
}
