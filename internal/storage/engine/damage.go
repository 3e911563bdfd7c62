package engine

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// Damage is something that is wrong with a file of an engine. As an error it
// is kv.ErrCorrupt.
type Damage struct {
	// File is its path, Offset where in it the damage was met: 0 if it is gone, or
	// if only the whole can be judged.
	File   string
	Offset int64
	What   string
}

func (d Damage) Error() string {
	return fmt.Sprintf("%v: %s at offset %d: %s", kv.ErrCorrupt, d.File, d.Offset, d.What)
}

// Unwrap makes it kv.ErrCorrupt.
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
