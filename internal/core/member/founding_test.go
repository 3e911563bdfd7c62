package member

import (
	"errors"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// foundingOf returns a founding with the incarnations of the nodes from 1 on, 0 for none.
func foundingOf(time int64, incarnations ...kv.Incarnation) Founding {
	f := Founding{Time: time, Founders: len(incarnations)}
	for i, incarnation := range incarnations {
		if incarnation != 0 {
			f.Directories = append(f.Directories, Directory{kv.NodeID(i + 1), incarnation})
		}
	}
	return f
}

func TestFoundingsMatch(t *testing.T) {
	for name, test := range map[string]struct {
		a, b Founding
		want bool
	}{
		"two majorities": {
			foundingOf(1, 1, 2, 3, 0, 0), foundingOf(2, 0, 0, 3, 4, 5), true,
		},
		"two of five stay empty": {
			foundingOf(1, 1, 2, 3, 4, 5), foundingOf(2, 0, 0, 13, 4, 5), false,
		},
		"a disk changed meanwhile":  {foundingOf(1, 1, 2, 3), foundingOf(2, 11, 2, 3), true},
		"founded again":             {foundingOf(1, 1, 2, 3), foundingOf(2, 11, 12, 13), false},
		"one directory stays empty": {foundingOf(1, 1, 2, 3), foundingOf(2, 11, 12, 3), false},
		"met at different times":    {foundingOf(0, 1, 2, 3), foundingOf(0, 11, 12, 3), true},
		"none":                      {Founding{}, Founding{}, false},
	} {
		if test.a.Matches(test.b) != test.want || test.b.Matches(test.a) != test.want {
			t.Errorf("%s: want %v", name, test.want)
		}
		if a, b := test.a.Merge(test.b), test.b.Merge(test.a); a.Encode() != b.Encode() {
			t.Errorf("%s: the unions are %v and %v", name, a, b)
		}
	}
}

// FuzzFounding: an accepted founding is unchanged by encoding it again, and fits into a hello.
func FuzzFounding(f *testing.F) {
	f.Add(foundingOf(1<<60, 1, 1<<63).Encode())
	f.Add("\x01\x02\x03\x01\x05\xff")
	f.Fuzz(func(t *testing.T, encoded string) {
		first, err := DecodeFounding(encoded)
		if errors.Is(err, kv.ErrCorrupt) {
			return
		}
		again, err := DecodeFounding(first.Encode())
		if err != nil || !reflect.DeepEqual(first, again) || len(first.Encode()) > 2<<10 {
			t.Fatalf("%+v is read again as %+v, %v", first, again, err)
		}
	})
}
