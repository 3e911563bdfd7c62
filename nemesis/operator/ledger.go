package main

import (
	"fmt"
	"maps"
	"slices"
)

// write is a put, or a delete if the value is empty.
type write struct {
	key, value string
	// certain is false if it was not acknowledged, or may have been lost since.
	certain bool
}

// ledger has an owner's writes, in their order.
type ledger []write

// contents are keys with their values.
type contents map[string]string

// ledger returns the ledger that allows only c.
func (c contents) ledger() (l ledger) {
	for _, key := range slices.Sorted(maps.Keys(c)) {
		l = append(l, write{key, c[key], true})
	}
	return l
}

// doubted returns the same writes, any of which may be missing.
func (l ledger) doubted() ledger {
	l = slices.Clone(l)
	for i := range l {
		l[i].certain = false
	}
	return l
}

// allows returns an error unless each key has the value of its last certain write, or of an
// uncertain one. That may be an earlier one: a write without an answer can take effect late.
func (l ledger) allows(got contents) error {
	want, possible := contents{}, map[write]bool{}
	for key := range got {
		want[key] = ""
	}
	for _, w := range l {
		if w.certain {
			want[w.key] = w.value
		} else {
			possible[w] = true
		}
	}
	var wrong []string
	for key, value := range want {
		if got[key] != value && !possible[write{key: key, value: got[key]}] {
			wrong = append(wrong, key)
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	key := slices.Min(wrong)
	return fmt.Errorf("%d of %d keys are wrong: %s is %q, want %q",
		len(wrong), len(want), key, got[key], want[key])
}
