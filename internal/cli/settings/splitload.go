package settings

import (
	"errors"
	"strconv"

	"github.com/miruvor/miruvor/internal/core/placement"
)

// splitLoad is the flag auto-split-load: a number, or auto.
type splitLoad int64

// String implements pflag.Value.
func (l *splitLoad) String() string {
	if *l == placement.BySaturation {
		return "auto"
	}
	return strconv.FormatInt(int64(*l), 10)
}

// Type implements pflag.Value.
func (l *splitLoad) Type() string { return "load" }

// Set implements pflag.Value.
func (l *splitLoad) Set(text string) error {
	load, err := strconv.ParseInt(text, 0, 64)
	switch {
	case text == "auto":
		load = placement.BySaturation
	case err != nil || load < 0:
		return errors.New("it must be auto, or a whole number such as 10000")
	}
	*l = splitLoad(load)
	return nil
}
