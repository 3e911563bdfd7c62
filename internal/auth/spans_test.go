package auth

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestRights compares what random roles allow with a check of each key.
func TestRights(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var keys [][]byte
	for _, a := range "abc" {
		keys = append(keys, []byte{byte(a)})
		for _, b := range []byte{0, 1, 'x', 0xff} {
			keys = append(keys, []byte{byte(a), b})
		}
	}
	pick := func() []byte { return keys[r.IntN(len(keys))] }
	allowed, refused := 0, 0
	for range 20_000 {
		var perms []Permission
		for range r.IntN(5) {
			p := Permission{Key: pick(), Access: Access(r.IntN(3))}
			switch r.IntN(4) {
			case 0:
				p.RangeEnd = []byte{0}
			case 1, 2:
				p.RangeEnd = pick()
			}
			if p.valid() {
				perms = append(perms, p)
			}
		}
		tables := Tables{Roles: []Role{{Name: "r", Permissions: perms}}}
		got := rightsOf(&tables, &User{Name: "u", Roles: []string{"gone", "r"}})
		want := kv.Range{Start: pick(), End: pick()}
		if r.IntN(4) == 0 {
			want = kv.PointRange(pick())
		}
		if bytes.Compare(want.Start, want.End) >= 0 {
			continue
		}
		for _, access := range []Access{Read, Write} {
			all := coversEach(perms, access, want)
			may := got.mayRead(want)
			if access == Write {
				may = got.mayWrite(want)
			}
			if may != all {
				t.Fatalf("%+v: access %d to %v: allowed %v, want %v", perms, access, want, may, all)
			}
			if all {
				allowed++
			} else {
				refused++
			}
		}
	}
	if allowed < 1000 || refused < 1000 {
		t.Errorf("%d allowed, %d refused: that is too one-sided", allowed, refused)
	}
}

// coversEach reports whether each key of a range has a permission. All borders in the test
// are among a few keys, so it is enough to look at these and at their successors.
func coversEach(perms []Permission, access Access, keys kv.Range) bool {
	at := keys.Start
	for at != nil && bytes.Compare(at, keys.End) < 0 {
		var next []byte
		for _, p := range perms {
			if p.Access != access && p.Access != ReadWrite || !p.Keys().Contains(at) {
				continue
			}
			end := p.Keys().End
			if end == nil {
				return true
			}
			if next == nil || bytes.Compare(end, next) > 0 {
				next = end
			}
		}
		if next == nil {
			return false
		}
		at = next
	}
	return true
}

// TestWholeRange: a request for all keys may begin before the first possible key.
func TestWholeRange(t *testing.T) {
	all := spans{(&Permission{Key: []byte{0}, RangeEnd: []byte{0}}).Keys()}
	if !all.allow(kv.Range{}) || !all.allow(kv.Range{Start: []byte("a")}) {
		t.Error("a permission for all keys does not allow all keys")
	}
	point := spans{(&Permission{Key: []byte("a")}).Keys()}
	for _, wider := range []kv.Range{
		{},
		{Start: []byte("a")},
		{Start: []byte("a"), End: []byte("a\x00\x00")},
		kv.PrefixRange([]byte("a")),
	} {
		if point.allow(wider) {
			t.Errorf("a permission for one key allows %v", wider)
		}
	}
}
