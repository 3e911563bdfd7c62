package ctl

import (
	"bytes"
	"strconv"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// FuzzKey: a printed key can be used as an argument, always in hex, and as text if it
// is printed unchanged. Printed keys have no control characters for the terminal.
func FuzzKey(f *testing.F) {
	f.Add([]byte("user/alice"))
	f.Add([]byte{0, 0xff, '"'})
	f.Add([]byte("\"quoted\"\u202e"))
	f.Fuzz(func(t *testing.T, key []byte) {
		inHex, asText := &term.KeySyntax{Hex: true}, &term.KeySyntax{}
		if got, err := inHex.Parse("KEY", inHex.Show(key)); err != nil || !bytes.Equal(got, key) {
			t.Fatalf("%x is shown as %s, which is %x, %v", key, inHex.Show(key), got, err)
		}
		shown := asText.Show(key)
		if got, err := asText.Parse("KEY", shown); err != nil || !bytes.Equal(got, key) {
			if unquoted, err := strconv.Unquote(shown); err != nil || unquoted != string(key) {
				t.Fatalf("%q is shown as %s", key, shown)
			}
		}
		for _, r := range shown {
			if r < ' ' || r == 0x7f || r >= 0x80 && !strconv.IsPrint(r) {
				t.Fatalf("%q is shown with %U in it", key, r)
			}
		}
	})
}

// FuzzTTL: a time to live is positive, and never rounded down.
func FuzzTTL(f *testing.F) {
	f.Add("60")
	f.Add("1ns")
	f.Add("2562047h47m16.854775807s")
	f.Add("-1s")
	f.Fuzz(func(t *testing.T, text string) {
		ttl, err := parseTTL(text)
		if err != nil {
			return
		}
		if ttl <= 0 {
			t.Fatalf("%q is %d seconds", text, ttl)
		}
		if d, err := time.ParseDuration(text); err == nil && ttl < int64(d/time.Second) {
			t.Fatalf("%q is %d seconds", text, ttl)
		}
	})
}
