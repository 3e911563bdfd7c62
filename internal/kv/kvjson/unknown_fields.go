package kvjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// unknownField returns an error for the first unknown member in body, which is valid
// JSON, for a value of the type t. It lists the known members. It returns nil if there
// is none.
func unknownField(body []byte, t reflect.Type) error {
	s := &nameSearch{decoder: json.NewDecoder(bytes.NewReader(body))}
	s.decoder.UseNumber()
	s.value(t)
	if s.known == nil {
		return nil
	}
	refusal := kv.Invalid("unknown field %q; there are %s", s.name, strings.Join(s.known, ", "))
	path := pathAt(body, s.offset+1)
	if len(path) < 2 {
		return refusal
	}
	return fmt.Errorf("%s: %w", strings.Join(path[:len(path)-1], ": "), refusal)
}

// nameSearch scans JSON for an unknown field.
type nameSearch struct {
	decoder *json.Decoder
	// name is the unknown member, which ends at offset; known are the known ones of its
	// object.
	name   string
	offset int64
	known  []string
}

var unmarshaler = reflect.TypeFor[json.Unmarshaler]()

// value scans a value of type t, or of any type if t is nil. It returns false once it
// finds an unknown field.
func (s *nameSearch) value(t reflect.Type) bool {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t != nil && reflect.PointerTo(t).Implements(unmarshaler) {
		t = nil // it reads itself
	}
	token, err := s.decoder.Token()
	if err != nil {
		return false
	}
	switch token {
	case json.Delim('{'):
		return s.object(t)
	case json.Delim('['):
		if t != nil && t.Kind() == reflect.Slice {
			t = t.Elem()
		} else {
			t = nil
		}
		for s.decoder.More() {
			if !s.value(t) {
				return false
			}
		}
		_, err = s.decoder.Token()
	}
	return err == nil
}

func (s *nameSearch) object(t reflect.Type) bool {
	isStruct := t != nil && t.Kind() == reflect.Struct
	for s.decoder.More() {
		token, err := s.decoder.Token()
		name, ok := token.(string)
		if err != nil || !ok {
			return false
		}
		var member reflect.Type
		if isStruct {
			var known []string
			if member, known = memberOf(t, name); member == nil {
				s.name, s.offset, s.known = name, s.decoder.InputOffset(), known
				return false
			}
		}
		if !s.value(member) {
			return false
		}
	}
	_, err := s.decoder.Token()
	return err == nil
}

// memberOf returns the type of t's JSON field with the given name, or nil and the names
// of all its fields.
func memberOf(t reflect.Type, name string) (reflect.Type, []string) {
	var known []string
	for _, field := range reflect.VisibleFields(t) {
		tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if tag == "" || tag == "-" {
			continue // an embedded struct, whose fields are visible too
		}
		if strings.EqualFold(tag, name) {
			return field.Type, nil
		}
		known = append(known, tag)
	}
	return nil, known
}
