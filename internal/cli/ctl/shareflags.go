package ctl

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// shareFlags are the flags for the fields of a kv.Share.
type shareFlags struct {
	flags  *pflag.FlagSet
	values kv.Share
}

func addShareFlags(cmd *cobra.Command) *shareFlags {
	f := &shareFlags{flags: cmd.Flags()}
	const perNode = " on each node; 0 is no limit"
	f.flags.Int64Var(&f.values.Weight, "weight", 0,
		"its part of an overloaded node, from 1 (as at first) to 1000")
	f.flags.Int64Var(&f.values.RequestsPerSecond, "requests-per-second", 0, "requests"+perNode)
	term.AddSize(f.flags, &f.values.BytesPerSecond, "bytes-per-second", 0,
		"bytes read and written"+perNode)
	f.flags.Int64Var(&f.values.Watches, "watches", 0, "open watches"+perNode)
	f.flags.Int64Var(&f.values.Connections, "connections", 0, "open connections"+perNode)
	return f
}

// shareFields returns the fields of a share by the names of their flags.
func shareFields(s *kv.Share) map[string]*int64 {
	return map[string]*int64{
		"weight": &s.Weight, "watches": &s.Watches, "connections": &s.Connections,
		"requests-per-second": &s.RequestsPerSecond, "bytes-per-second": &s.BytesPerSecond,
	}
}

// given reports whether any of the flags is given.
func (f *shareFlags) given() bool {
	for name := range shareFields(&f.values) {
		if f.flags.Changed(name) {
			return true
		}
	}
	return false
}

// apply returns s with the values of the flags that are given.
func (f *shareFlags) apply(s kv.Share) kv.Share {
	values := shareFields(&f.values)
	for name, field := range shareFields(&s) {
		if f.flags.Changed(name) {
			*field = *values[name]
		}
	}
	return s
}

// shareText returns the weight of a share, and the limits that it has.
func shareText(s kv.Share) string {
	parts := []string{fmt.Sprint("weight ", max(s.Weight, 1))}
	add := func(limit int64, format func(int64) string, unit string) {
		if limit > 0 {
			parts = append(parts, format(limit)+unit)
		}
	}
	add(s.RequestsPerSecond, notation.Grouped, " requests/s")
	add(s.BytesPerSecond, notation.Size, "/s")
	add(s.Watches, notation.Grouped, " watches")
	add(s.Connections, notation.Grouped, " connections")
	return strings.Join(parts, ", ")
}
