package term

import (
	"cmp"
	"encoding/hex"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/kv"
)

// KeySyntax is the syntax of keys on the command line. As text, a key is the bytes of
// its argument; a zero byte, which no argument can have, needs hex.
type KeySyntax struct {
	Hex bool
}

func AddKeySyntax(cmd *cobra.Command) *KeySyntax {
	s := &KeySyntax{}
	s.AddTo(cmd)
	return s
}

func (s *KeySyntax) AddTo(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.Hex, "hex", false,
		"read and print keys in hexadecimal, such as 00ff")
}

// Parse returns the key of an argument or flag called name.
func (s *KeySyntax) Parse(name, text string) ([]byte, error) {
	if !s.Hex {
		return []byte(text), nil
	}
	key, err := hex.DecodeString(text)
	if err != nil {
		return nil, Usagef("%s is %q, with --hex it must be pairs of hexadecimal digits",
			name, text)
	}
	return key, nil
}

// One returns the key of a command with a single key.
func (s *KeySyntax) One(text string) ([]byte, error) {
	if text == "" {
		return nil, Usagef("KEY is empty, it must be one byte or more")
	}
	return s.Parse("KEY", text)
}

// Show returns a key for output as text.
func (s *KeySyntax) Show(key []byte) string {
	if s.Hex {
		return hex.EncodeToString(key)
	}
	return Printable(key)
}

// Mention returns a key for a sentence, in quotes unless it is a plain word.
func (s *KeySyntax) Mention(key []byte) string {
	if text := s.Show(key); text != string(key) {
		return text
	}
	return Quoted(string(key))
}

// KeyArgument returns a key for a command that the user may paste.
func KeyArgument(key []byte) string {
	if Printable(key) != string(key) || key[0] == '-' {
		return "--hex " + hex.EncodeToString(key)
	}
	return Quoted(string(key))
}

// BoundsFormat says how a table shows the bounds of a range of keys.
type BoundsFormat struct {
	KeySyntax
	RunesMax int
}

// ShortBounds is for tables with many columns.
var ShortBounds = BoundsFormat{RunesMax: 16}

// OfShard returns the first key and the end of a shard, or else what it is for.
func (f BoundsFormat) OfShard(id kv.ShardID, tenant string, r kv.Range) (from, to string) {
	if id.IsTenant() {
		return "(tenant)", cmp.Or(tenant, "-")
	}
	if id == kv.SystemShard {
		return "(system)", "-"
	}
	return f.Of(r)
}

func (f BoundsFormat) Of(r kv.Range) (from, to string) {
	from, to = "first key", "last key"
	if len(r.Start) > 0 {
		from = Shortened(f.Show(r.Start), f.RunesMax)
	}
	if r.End != nil {
		to = Shortened(f.Show(r.End), f.RunesMax)
	}
	return from, to
}
