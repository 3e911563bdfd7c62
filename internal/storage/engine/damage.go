package engine

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// Damage describes corruption in an engine's file. It wraps kv.ErrCorrupt.
type Damage struct {
	// File and Offset locate the corruption. Offset is 0 if the file is missing or only
	// fails as a whole.
	File   string
	Offset int64
	What   string
}

func (d Damage) Error() string {
	return fmt.Sprintf("%v: %s at offset %d: %s", kv.ErrCorrupt, d.File, d.Offset, d.What)
}

// Unwrap returns kv.ErrCorrupt.
func (d Damage) Unwrap() error { return kv.ErrCorrupt }

// Damages returns the damages that an error wraps.
func Damages(err error) []Damage {
	switch err := err.(type) {
	case nil:
		return nil
	case Damage:
		return []Damage{err}
	case interface{ Unwrap() error }:
		return Damages(err.Unwrap())
	case interface{ Unwrap() []error }:
		var list []Damage
		for _, err := range err.Unwrap() {
			list = append(list, Damages(err)...)
		}
		return list
	}
	return nil
}
