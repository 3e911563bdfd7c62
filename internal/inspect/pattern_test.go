package inspect

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestPatterns(t *testing.T) {
	for _, c := range []struct{ patterns, prefix, fit, others string }{
		{"a/*", "a/", "a/ a/b a/\xff\n", "a a/b/c ba/b"},
		{"a/**", "a/", "a/ a/b/c", "a"},
		{"/r/**/shop/*", "/r/", "/r/shop/x /r/pods/shop/x /r/a/b/shop/x", "/r/ashop/x /r/a/shop"},
		{"/r/ns/shop /r/n?/x", "/r/n", "/r/ns/shop /r/nä/x", "/r/ns/shop2 /r/n//x"},
		{`a.[b]\*`, "a.[b]*", "a.[b]*", "axb a.[b]c"},
		{`a\`, `a\`, `a\`, "a"},
		{"**", "", "a /a/b", ""},
	} {
		p, err := ParsePatterns(strings.Fields(c.patterns))
		if err != nil || p.prefix != c.prefix {
			t.Errorf("%s: prefix %q, %v", c.patterns, p.prefix, err)
		}
		for key := range strings.SplitSeq(c.fit, " ") {
			if !p.fit([]byte(key)) || !p.narrow(kv.Range{}).Contains([]byte(key)) {
				t.Errorf("%s leaves out %q", c.patterns, key)
			}
		}
		for key := range strings.FieldsSeq(c.others) {
			if p.fit([]byte(key)) {
				t.Errorf("%s selects %q", c.patterns, key)
			}
		}
	}
	if _, err := ParsePatterns([]string{""}); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("an empty pattern gives %v", err)
	}
}
