package kvjson

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// valueDescriber is a type that describes its valid values for error messages.
type valueDescriber interface {
	// wanted describes the valid values.
	wanted() string
}

// typeMismatch returns an error with the path of a mistyped value, its type, and the expected type.
func typeMismatch(body []byte, err *json.UnmarshalTypeError) error {
	path := fieldNames(err.Field)
	if err.Offset > 0 {
		path = pathAt(body, err.Offset)
	}
	if len(path) == 0 {
		path = []string{"the body"}
	}
	last := len(path) - 1
	refusal := kv.Invalid("%s is %s, it must be %s", path[last], found(err.Value), wanted(err.Type))
	if last == 0 {
		return refusal
	}
	return fmt.Errorf("%s: %w", strings.Join(path[:last], ": "), refusal)
}

// found describes json.UnmarshalTypeError.Value, which is a type name, "number N", or raw JSON.
func found(value string) string {
	switch value {
	case "array", "object":
		return "an " + value
	case "number", "string":
		return "a " + value
	case "bool":
		return "true or false"
	}
	return shown([]byte(strings.TrimPrefix(value, "number ")))
}

// wanted describes the valid values of t.
func wanted(t reflect.Type) string {
	if own, ok := reflect.Zero(t).Interface().(valueDescriber); ok {
		return own.wanted()
	}
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Slice, reflect.Array:
		return "an array"
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	}
	if t == reflect.TypeFor[kv.Revision]() {
		return wholeNumber(0, int64(kv.RevisionMax))
	}
	return wholeNumber(0, math.MaxInt64)
}

func wholeNumber(least, most int64) string {
	return fmt.Sprintf("a whole number from %d to %d", least, most)
}
