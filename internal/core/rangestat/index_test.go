package rangestat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// model is a shard's history as plain lists, with its index.
type model struct {
	t      testing.TB
	bounds Bounds
	shard  kv.Range
	x      *Index
	rev    kv.Revision
	live   map[string]bool
	// past has the live keys at each revision, from began on.
	past  [][]string
	began kv.Revision
}

func newModel(t testing.TB, bounds Bounds, shard kv.Range) *model {
	m := &model{t: t, bounds: bounds, shard: shard, live: map[string]bool{}}
	m.restart()
	return m
}

// restart forgets the index, like a killed node.
func (m *model) restart() {
	m.x = New(m.bounds, m.shard, m.rev)
	m.began, m.past = m.rev, [][]string{m.keys()}
}

func (m *model) keys() []string {
	keys := make([]string, 0, len(m.live))
	for key := range m.live {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// flip creates a key, or deletes it if it exists.
func (m *model) flip(key string) {
	m.rev++
	if m.live[key] {
		delete(m.live, key)
		m.x.Deleted([]byte(key), m.rev)
	} else {
		m.live[key] = true
		m.x.Created([]byte(key), m.rev)
	}
	m.past = append(m.past, m.keys())
}

// cut does one step of the background work of an index's owner.
func (m *model) cut() bool {
	r, ok := m.x.Uncut()
	if !ok {
		return false
	}
	keys := within(m.keys(), r)
	if n := m.x.BlockKeys(); n < int64(len(keys)) {
		m.x.Cut(r.Start, []byte(keys[n]), n)
	} else {
		m.x.Cut(r.Start, nil, int64(len(keys)))
	}
	return true
}

func within(keys []string, r kv.Range) []string {
	var in []string
	for _, key := range keys {
		if r.Contains([]byte(key)) {
			in = append(in, key)
		}
	}
	return in
}

// check compares a count with the plain list.
func (m *model) check(r kv.Range, at kv.Revision) {
	m.t.Helper()
	part, n, ok := m.x.Count(r, at)
	if !ok {
		return
	}
	if !r.ContainsRange(part) || part.Empty() {
		m.t.Fatalf("the count of %v is that of %v", r, part)
	}
	if want := len(within(m.past[at-m.began], part)); n != int64(want) {
		m.t.Fatalf("%v at %v of %v: %d keys, not %d", part, at, m.rev, n, want)
	}
}

// checkShape checks the first invariant, and that the sums are right.
func (m *model) checkShape() {
	m.t.Helper()
	last := ""
	for i, g := range m.x.groups {
		sum := int64(0)
		for j, b := range g.blocks {
			if i+j > 0 && b.start <= last || b.keys < 0 {
				m.t.Fatalf("%d keys from %q on, behind %q", b.keys, b.start, last)
			}
			last = b.start
			sum += b.keys
		}
		if sum != g.keys || len(g.blocks) == 0 || len(g.blocks) > groupBlocksMax {
			m.t.Fatalf("a group of %d blocks has %d keys, not %d", len(g.blocks), sum, g.keys)
		}
	}
	if n := m.x.counted(); m.x.IsWhole() && n != int64(len(m.live)) {
		m.t.Fatalf("%d keys in all, not %d", n, len(m.live))
	}
}

// play executes operations given as bytes.
func (m *model) play(data []byte) {
	for len(data) >= 3 {
		op, a, b := data[0], data[1], data[2]
		data = data[3:]
		switch key := fmt.Sprintf("%02x", a); {
		case op < 150:
			if key += strings.Repeat("x", int(b)%4); m.shard.Contains([]byte(key)) {
				m.flip(key)
			}
		case op < 180:
			m.cut()
		case op == 255 && b < 30:
			m.restart()
		default:
			r := kv.Range{Start: []byte(key), End: fmt.Appendf(nil, "%02x", b)}
			if b < 10 {
				r.End = nil
			}
			at := m.rev - min(kv.Revision(op)-180, m.rev-m.began)
			m.check(r, at)
			m.check(kv.Range{}, at)
		}
	}
	m.checkShape()
}

func FuzzIndex(f *testing.F) {
	f.Add([]byte("create, cut and count"))
	for seed := range uint64(4) {
		data := make([]byte, 3000)
		rng := rand.New(rand.NewPCG(seed, 0))
		for i := range data {
			data[i] = byte(rng.Uint32())
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > 1<<14 {
			t.Skip("long inputs find nothing that short ones don't")
		}
		newModel(t, Bounds{BlockKeys: 1, ChangesMax: 40}, kv.Range{}).play(data)
		part := kv.Range{Start: []byte("2"), End: []byte("e3")}
		newModel(t, Bounds{BlockKeys: 3, ChangesMax: 1000}, part).play(data)
	})
}

// TestGrowAndShrink: a shard grows to many groups of blocks, in order or at random, and
// then shrinks almost to nothing.
func TestGrowAndShrink(t *testing.T) {
	const keys = 100_000
	blockKeys := int(DefaultBounds().BlockKeys)
	for _, c := range []struct {
		name  string
		order func(i int) int
	}{
		{"Ascending", func(i int) int { return i }},
		{"Descending", func(i int) int { return keys - 1 - i }},
		{"Scattered", func(i int) int { return i * 7919 % keys }},
	} {
		t.Run(c.name, func(t *testing.T) {
			key := func(i int) []byte { return fmt.Appendf(nil, "%07d", c.order(i)) }
			x := New(DefaultBounds(), kv.Range{}, 0)
			x.Cut(nil, nil, 0)
			live := make([]bool, keys)
			cutAll := func() {
				for r, ok := x.Uncut(); ok; r, ok = x.Uncut() {
					n := int64(0)
					i, _ := strconv.Atoi(string(r.Start))
					for ; n < x.BlockKeys(); i++ {
						if live[i] {
							n++
						}
					}
					x.Cut(r.Start, fmt.Appendf(nil, "%07d", i), n)
				}
			}
			for i := range keys {
				x.Created(key(i), kv.Revision(i+1))
				live[c.order(i)] = true
				if i%100 == 0 {
					cutAll()
				}
			}
			cutAll()
			blocks := 0
			for _, g := range x.groups {
				blocks += len(g.blocks)
			}
			if blocks < keys/(4*blockKeys) || blocks > 2*keys/blockKeys {
				t.Errorf("%d keys are in %d blocks", keys, blocks)
			}
			r := kv.Range{Start: []byte("0010000"), End: []byte("0090000")}
			part, n, ok := x.Count(r, keys)
			if edges := 80_000 - n; !ok || edges < 0 || edges > int64(8*blockKeys) {
				t.Errorf("%d keys in %v", n, part)
			}
			for i := range keys {
				x.Deleted(key(i), kv.Revision(keys+i+1))
			}
			if n := x.counted(); n != 0 || len(x.groups) > 2 || len(x.groups[0].blocks) > 4 {
				t.Errorf("of %d keys %d groups are left, the first with %d blocks",
					n, len(x.groups), len(x.groups[0].blocks))
			}
		})
	}
}

// TestPast: past revisions can be counted as long as the changes since then are known.
func TestPast(t *testing.T) {
	x := New(DefaultBounds(), kv.Range{}, 10)
	x.Cut(nil, nil, 0)
	all := kv.Range{}
	most := DefaultBounds().ChangesMax
	keys := most + most/runsMax
	for i := range keys {
		x.Created(fmt.Appendf(nil, "%07d", i), kv.Revision(11+i))
	}
	last := kv.Revision(10 + keys)
	for _, back := range []int{0, 1, 511, 512, 5120, most} {
		if _, n, ok := x.Count(all, last-kv.Revision(back)); !ok || n != int64(keys-back) {
			t.Errorf("%d revisions ago: %d keys, %v", back, n, ok)
		}
	}
	if _, _, ok := x.Count(all, last-kv.Revision(most)-1); ok {
		t.Error("the count is that of a revision after which something was forgotten")
	}
}

// counted returns the number of live keys in all counted blocks.
func (x *Index) counted() int64 { return x.before(place{group: len(x.groups)}) }
