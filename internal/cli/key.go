package cli

import (
	"encoding/hex"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/kvjson"
	"github.com/miruvor/miruvor/internal/kv"
)

// keySyntax is the syntax of keys on the command line. As text, a key is the bytes of
// its argument; a zero byte, which no argument can have, needs hex.
type keySyntax struct {
	hex bool
}

func addKeySyntax(cmd *cobra.Command) *keySyntax {
	s := &keySyntax{}
	s.addTo(cmd)
	return s
}

func (s *keySyntax) addTo(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.hex, "hex", false,
		"read and print keys in hexadecimal, such as 00ff")
}

// parse returns the key of an argument or flag called name.
func (s *keySyntax) parse(name, text string) ([]byte, error) {
	if !s.hex {
		return []byte(text), nil
	}
	key, err := hex.DecodeString(text)
	if err != nil {
		return nil, usagef("%s is %q, with --hex it must be pairs of hexadecimal digits",
			name, text)
	}
	return key, nil
}

// one returns the key of a command with a single key.
func (s *keySyntax) one(text string) ([]byte, error) {
	if text == "" {
		return nil, usagef("KEY is empty, it must be one byte or more")
	}
	return s.parse("KEY", text)
}

// show returns a key for output as text.
func (s *keySyntax) show(key []byte) string {
	if s.hex {
		return hex.EncodeToString(key)
	}
	return printable(key)
}

// mention returns a key for a sentence, in quotes unless it is a plain word.
func (s *keySyntax) mention(key []byte) string {
	if text := s.show(key); text != string(key) {
		return text
	}
	return quoted(string(key))
}

// keyArgument returns a key for a command that the user may paste.
func keyArgument(key []byte) string {
	if printable(key) != string(key) || key[0] == '-' {
		return "--hex " + hex.EncodeToString(key)
	}
	return quoted(string(key))
}

// printable returns b unchanged if a terminal shows it exactly, and quoted otherwise.
func printable(b []byte) string {
	text := string(b)
	odd := func(r rune) bool { return !unicode.IsPrint(r) }
	if text == "" || !utf8.Valid(b) || text[0] == '"' || strings.TrimSpace(text) != text ||
		strings.ContainsFunc(text, odd) {
		return strconv.Quote(text)
	}
	return text
}

// shortened returns text, truncated to runesMax characters.
func shortened(text string, runesMax int) string {
	if utf8.RuneCountInString(text) <= runesMax {
		return text
	}
	return string([]rune(text)[:runesMax-1]) + "…"
}

// keyRange has the flags for a range of keys.
type keyRange struct {
	*keySyntax
	cmd                *cobra.Command
	prefix, start, end string
}

func addKeyRange(cmd *cobra.Command) *keyRange {
	r := &keyRange{keySyntax: addKeySyntax(cmd), cmd: cmd}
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
		if bounds[i], err = r.parse("--"+flag.name, flag.text); err != nil {
			return kv.Range{}, err
		}
	}
	keys, err := kvjson.NewRange(nil, bounds[0], bounds[1], bounds[2])
	if err != nil {
		return keys, usageError{err}
	}
	if keys.Empty() {
		return keys, usagef("--end %s does not come after --start %s",
			r.show(keys.End), r.show(keys.Start))
	}
	return keys, nil
}

// boundsFormat says how a table shows the bounds of a range of keys.
type boundsFormat struct {
	keySyntax
	runesMax int
}

// shortBounds is for tables with many columns.
var shortBounds = boundsFormat{runesMax: 16}

// ofShard returns the first key and the end of a shard.
func (f boundsFormat) ofShard(id kv.ShardID, r kv.Range) (from, to string) {
	if id == kv.SystemShard {
		return "(system)", "-"
	}
	return f.of(r)
}

func (f boundsFormat) of(r kv.Range) (from, to string) {
	from, to = "first key", "last key"
	if len(r.Start) > 0 {
		from = shortened(f.show(r.Start), f.runesMax)
	}
	if r.End != nil {
		to = shortened(f.show(r.End), f.runesMax)
	}
	return from, to
}
