package sim

import (
	"bytes"
	"reflect"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// One in faithfulEvery messages is compared before encoding and after decoding.
const faithfulEvery = 16

// checkFaithful checks some messages: without it, later messages may hide that the
// encoding loses a field.
func (n *network) checkFaithful(m *wire.Message, data []byte) {
	if n.sent++; n.sent%faithfulEvery != 0 {
		return
	}
	if arrived, _, err := wire.DecodeMessage(data); err != nil || !faithful(*m, arrived) {
		n.c.failf("a message arrives as another one: %s, %v", describe(m), err)
	}
}

// faithful reports whether the received message equals the sent one, in all exported
// fields at any depth. A nil slice equals an empty one, and raft's unset optional
// numbers equal 0.
func faithful(sent, arrived any) bool {
	return alike(reflect.ValueOf(sent), reflect.ValueOf(arrived))
}

func alike(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Pointer:
		return alikePointers(a, b)
	case reflect.Struct:
		return alikeFields(a, b)
	case reflect.Slice:
		return alikeElements(a, b)
	}
	return a.Equal(b)
}

func alikePointers(a, b reflect.Value) bool {
	switch {
	case !a.IsNil() && !b.IsNil():
		return alike(a.Elem(), b.Elem())
	case a.Type().Elem().Kind() == reflect.Struct:
		return a.IsNil() == b.IsNil()
	}
	return (a.IsNil() || a.Elem().IsZero()) && (b.IsNil() || b.Elem().IsZero())
}

func alikeFields(a, b reflect.Value) bool {
	for i := range a.NumField() {
		if a.Type().Field(i).IsExported() && !alike(a.Field(i), b.Field(i)) {
			return false
		}
	}
	return true
}

func alikeElements(a, b reflect.Value) bool {
	if a.Type().Elem().Kind() == reflect.Uint8 {
		return bytes.Equal(a.Bytes(), b.Bytes())
	}
	if a.Len() != b.Len() {
		return false
	}
	for i := range a.Len() {
		if !alike(a.Index(i), b.Index(i)) {
			return false
		}
	}
	return true
}
