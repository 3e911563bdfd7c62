package rangestat

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// split returns the model of the keys from border on.
func (m *model) split(border []byte) *model {
	before, _ := m.x.Before(border)
	upper := *m
	upper.x = m.x.Split(border, int64(len(within(m.keys(), before))))
	upper.shard.Start, m.shard.End = border, border
	upper.live, upper.past = maps.Clone(m.live), append([][]string(nil), m.past...)
	for _, part := range []*model{m, &upper} {
		maps.DeleteFunc(part.live, func(key string, _ bool) bool {
			return !part.shard.Contains([]byte(key))
		})
	}
	return &upper
}

// merge takes the keys of the next model, whose past the index does not know.
func (m *model) merge(upper *model) {
	m.rev, m.shard.End = max(m.rev, upper.rev)+1, upper.shard.End
	m.x.Extend(m.shard.End, m.rev)
	maps.Copy(m.live, upper.live)
	m.began, m.past = m.rev, [][]string{m.keys()}
}

// playRandom does some random steps.
func (m *model) playRandom(rng *rand.Rand) {
	data := make([]byte, 3*rng.IntN(300))
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
	m.play(data)
}

// Two shards are written in turns, and joined. All counts that are left are exact.
func TestJoin(t *testing.T) {
	suite.SkipIfQuick(t)
	kept := 0
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		bounds := Bounds{BlockKeys: 1 + rng.Int64N(3), ChangesMax: 40}
		whole := newModel(t, bounds, kv.Range{})
		lower := newModel(t, bounds, kv.Range{End: []byte("80")})
		upper := newModel(t, bounds, kv.Range{Start: []byte("80")})
		for range rng.IntN(300) {
			key, part := fmt.Sprintf("%02x", rng.IntN(256)), lower
			if key >= "80" {
				part = upper
			}
			part.rev = whole.rev
			part.flip(key)
			whole.flip(key)
			if rng.IntN(3) == 0 {
				part.cut()
			}
		}
		if !lower.x.IsWhole() && lower.x.Join(upper.x) {
			t.Fatalf("seed %d: joined after keys that are not counted", seed)
		}
		for lower.cut() {
		}
		if whole.x = lower.x; !whole.x.Join(upper.x) {
			t.Fatalf("seed %d: not joined", seed)
		}
		for at := range whole.rev + 1 {
			whole.check(kv.Range{}, at)
		}
		if part, _, ok := whole.x.Count(kv.Range{}, whole.rev-1); ok && part.End == nil {
			kept++
		}
		for whole.playRandom(rng); whole.cut(); {
		}
		whole.checkShape()
	}
	if kept < 150 {
		t.Errorf("only %d can count all keys of their past", kept)
	}
}

func TestSplitAndExtend(t *testing.T) {
	suite.SkipIfQuick(t)
	kept := 0
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := newModel(t, Bounds{BlockKeys: 1 + rng.Int64N(3), ChangesMax: 40}, kv.Range{})
		for m.playRandom(rng); rng.IntN(100) > 0 && m.cut(); {
		}
		counted := m.x.IsWhole()
		upper := m.split(fmt.Appendf(nil, "%02x", 1+rng.IntN(255)))
		for _, part := range []*model{m, upper} {
			if counted && !part.x.IsWhole() {
				t.Fatalf("seed %d: %v is no longer counted", seed, part.shard)
			}
			if _, _, ok := part.x.Count(kv.Range{}, part.rev-1); ok {
				kept++
			}
			part.playRandom(rng)
		}
		m.merge(upper)
		for m.playRandom(rng); m.cut(); {
		}
		m.checkShape()
	}
	if kept < 200 {
		t.Errorf("only %d parts can count their past", kept)
	}
}

// A border may be at any place of any group.
func TestSplitOfManyBlocks(t *testing.T) {
	suite.SkipIfQuick(t)
	const keys = 3 * groupBlocksMax
	key := func(i int) []byte { return fmt.Appendf(nil, "%04d", i) }
	for border := 1; border < keys; border++ {
		x, start := New(Bounds{BlockKeys: 1}, kv.Range{}, 0), []byte(nil)
		for i := 1; i < keys; i++ {
			x.Cut(start, key(i), 1)
			start = key(i)
		}
		x.Cut(start, nil, 1)
		upper := x.Split(key(border), 0)
		below, above := x.counted(), upper.counted()
		if !upper.IsWhole() || below != int64(border) || below+above != keys {
			t.Errorf("at %d: %d and %d keys", border, below, above)
		}
	}
}
