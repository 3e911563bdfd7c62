package kv

import (
	"fmt"
	"testing"
)

func TestJoinRanges(t *testing.T) {
	r := func(start, end string) Range { return Range{Start: []byte(start), End: []byte(end)} }
	from := func(start string) Range { return Range{Start: []byte(start)} }
	for name, c := range map[string]struct{ list, want []Range }{
		"apart":       {[]Range{r("c", "d"), r("a", "b")}, []Range{r("a", "b"), r("c", "d")}},
		"touching":    {[]Range{r("b", "c"), r("a", "b")}, []Range{r("a", "c")}},
		"overlapping": {[]Range{r("a", "c"), r("b", "d")}, []Range{r("a", "d")}},
		"inside":      {[]Range{r("a", "z"), r("b", "c"), r("d", "e")}, []Range{r("a", "z")}},
		"without end": {[]Range{r("a", "c"), from("b"), r("x", "y")}, []Range{from("a")}},
		"empty":       {[]Range{r("a", "a"), r("c", "b")}, nil},
	} {
		if got := JoinRanges(c.list); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestRangeSetContains(t *testing.T) {
	set := JoinRanges([]Range{
		{Start: []byte("h")}, PointRange([]byte("b")), {Start: []byte("d"), End: []byte("f")},
	})
	var got []byte
	for _, key := range []byte("abcdefghi") {
		if set.Contains([]byte{key}) {
			got = append(got, key)
		}
	}
	if string(got) != "bdehi" || set[:2].Contains([]byte("h")) {
		t.Errorf("%v has %s", set, got)
	}
}
