package bench

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
)

const letters = "0123456789abcdefghijklmnopqrstuvwxyz"

// runChars is the length of a run's name.
const runChars = 5

// NewRun is a name for a run that no other has. Its keys have it in them, so that they
// can be told from all others: it begins with a digit, as no word does.
func NewRun() string {
	name := make([]byte, runChars)
	for i := range name {
		n := rand.IntN(len(letters))
		if i == 0 {
			n %= 10
		}
		name[i] = letters[n]
	}
	return string(name)
}

// IsRun reports whether a text can be the name of a run.
func IsRun(text string) bool {
	return len(text) == runChars && text[0] <= '9' && strings.Trim(text, letters) == ""
}

// marks are what keys of a run have in them: the second where the first is too long.
func marks(run string) [2]string { return [2]string{"/bench/" + run + "/", "/" + run + "/"} }

// SetRun gives the run its name. The other fields are set before, and validated.
func (c *Config) SetRun(run string) {
	for _, mark := range marks(run) {
		c.mark = mark
		if len(c.head(0))+c.digits() <= c.KeyBytes {
			return
		}
	}
}

// head begins the key with number n: the prefix, or two characters that spread
// the keys over the key space, and the mark of the run.
func (c *Config) head(n int) string {
	if c.Prefix != "" {
		return c.Prefix + c.mark[1:]
	}
	return string(append(appendSpread(nil, scatter(uint64(n))), c.mark...))
}

// appendSpread appends one of heads beginnings of keys.
func appendSpread(dst []byte, h uint64) []byte {
	size := uint64(len(letters))
	return append(dst, letters[h%size], letters[h/size%size])
}

// heads is how many beginnings spread the keys.
const heads = len(letters) * len(letters)

// Prefixes are what all keys of the run begin with, and no others.
func (c *Config) Prefixes() []string {
	seen := map[string]bool{}
	for n := 0; n < c.Keys && len(seen) < heads; n++ {
		seen[c.head(n)] = true
		if c.Prefix != "" {
			break
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// PrefixesOf are what the keys of a run may begin with of which only its name and
// Config.Prefix are known.
func PrefixesOf(run, prefix string) []string {
	var list []string
	for _, mark := range marks(run) {
		if prefix != "" {
			list = append(list, prefix+mark[1:])
			continue
		}
		for h := range heads {
			list = append(list, string(appendSpread(nil, uint64(h)))+mark)
		}
	}
	return list
}

// scatter is a bijection of numbers without visible order (the finalizer of
// MurmurHash3, which is in the public domain).
func scatter(n uint64) uint64 {
	n ^= n >> 33
	n *= 0xff51afd7ed558ccd
	n ^= n >> 33
	n *= 0xc4ceb9fe1a85ec53
	return n ^ n>>33
}

// path returns the percent-encoded path of the key with number n.
func (c *Config) path(n int) string {
	head := c.head(n)
	return fmt.Sprintf("/v1/kv/%s%0*d", url.PathEscape(head), c.KeyBytes-len(head), n)
}
