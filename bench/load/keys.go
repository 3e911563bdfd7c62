package load

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// Keys is the population that all workloads use, in ascending order. Its first 16 bytes are
// hexadecimal digits spread evenly, so shards that part the digits evenly have equal parts of it.
type Keys [][]byte

// NewKeys makes the same count keys each time, all of 24 bytes.
func NewKeys(count int) Keys {
	keys := make(Keys, count)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "%016x-%07x", mix(uint64(i)), i)
	}
	slices.SortFunc(keys, slices.Compare)
	return keys
}

// Lengthen appends text that does not compress to each key, until it has so many bytes.
func (keys Keys) Lengthen(bytes int) Keys {
	random := rand.New(rand.NewPCG(1, 0))
	for i := range keys {
		for len(keys[i]) < bytes {
			keys[i] = append(keys[i], 'a'+byte(random.IntN(26)))
		}
	}
	return keys
}

// SplitPoints are the keys that part a population of any size in equal shards.
func SplitPoints(shards int) []string {
	points := make([]string, 0, max(shards-1, 0))
	for i := 1; i < shards; i++ {
		points = append(points, fmt.Sprintf("%04x", i<<16/shards))
	}
	return points
}

// PointsBeyond are ascending keys above those of any population: each begins a shard that
// stays idle.
func PointsBeyond(shards int) []string {
	points := make([]string, shards)
	for i := range points {
		points[i] = fmt.Sprintf("z%04d", i)
	}
	return points
}

// mix spreads numbers evenly over 64 bits (the finalizer of splitmix64).
func mix(n uint64) uint64 {
	n += 0x9e3779b97f4a7c15
	n = (n ^ n>>30) * 0xbf58476d1ce4e5b9
	n = (n ^ n>>27) * 0x94d049bb133111eb
	return n ^ n>>31
}
