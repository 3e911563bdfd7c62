package term

import "testing"

func FuzzExcerpt(f *testing.F) {
	for _, text := range []string{
		"", "abcde", "abcdef", "abcde fg", "abcdefgh\n", "ää\xffäää", "\x00",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, want := Excerpt(b, 5), Shortened(Printable(b), 5); got != want {
			t.Errorf("%q: %s, want %s", b, got, want)
		}
	})
}
