package ctl

import (
	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// keyRange has the flags for a range of keys.
type keyRange struct {
	*term.KeySyntax
	cmd                *cobra.Command
	prefix, start, end string
}

func addKeyRange(cmd *cobra.Command) *keyRange {
	r := &keyRange{KeySyntax: term.AddKeySyntax(cmd), cmd: cmd}
	cmd.Flags().StringVar(&r.prefix, "prefix", "", "the keys that begin with this")
	cmd.Flags().StringVar(&r.start, "start", "", "the keys from this one on, in place of a prefix")
	cmd.Flags().StringVar(&r.end, "end", "", "the keys before this one")
	return r
}

// given reports whether any of the flags is set.
func (r *keyRange) given() bool {
	flags := r.cmd.Flags()
	return flags.Changed("prefix") || flags.Changed("start") || flags.Changed("end")
}

// keyOrKeys returns the range of the argument KEY if there is one, else that of the flags.
func (r *keyRange) keyOrKeys(args []string) (kv.Range, error) {
	switch {
	case len(args) == 0:
		return r.keys()
	case r.given():
		return kv.Range{}, term.Usagef("KEY goes not with --prefix, --start or --end")
	}
	key, err := r.One(args[0])
	return kv.PointRange(key), err
}

// keys returns the range of the flags, by default all keys.
func (r *keyRange) keys() (kv.Range, error) {
	if !r.given() {
		return kv.Range{}, nil
	}
	var bounds [3][]byte
	for i, flag := range []struct{ name, text string }{
		{"prefix", r.prefix}, {"start", r.start}, {"end", r.end},
	} {
		if !r.cmd.Flags().Changed(flag.name) {
			continue
		}
		var err error
		if bounds[i], err = r.Parse("--"+flag.name, flag.text); err != nil {
			return kv.Range{}, err
		}
	}
	keys, err := kvjson.NewRange(nil, bounds[0], bounds[1], bounds[2])
	if err != nil {
		return keys, term.Usage(err)
	}
	if keys.Empty() {
		return keys, term.Usagef("--end %s does not come after --start %s",
			r.Show(keys.End), r.Show(keys.Start))
	}
	return keys, nil
}
