package pebble

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"slices"
)

// pairs is a list of keys with values, with a filter that tells which prefixes it lacks. The zero
// value is empty.
type pairs struct {
	// data has each key followed by its value.
	data []byte
	// size is that of data, plus pairBytes for each pair.
	size int
	// spaces has their places, by the first byte of the key. Sorting costs less that way: the
	// history, half of all keys, is mostly in order already.
	spaces [spaceCount][]pair
	// filter is a Bloom filter of the keys without their revisions. All bits of a key are in one
	// word.
	filter [filterWords]uint64
}

// pair is the place of a key and its value in pairs.data. word is that of the key in the filter.
// During a sort, rank has eight bytes of the key, which mostly spare a look at the whole.
type pair struct {
	key, value, end, word uint32
	rank                  uint64
}

// pairBytes stands for the time that a pair takes, however short it is.
const pairBytes = 128

// spaceCount is above the first byte of all keys of package keyspace. Others share the last space.
const spaceCount = 8

// filterWords lets one read in a thousand through when there are 6,000 keys.
const filterWords = 1 << 12

var filterSeed = maphash.MakeSeed()

// filterBits returns the bits of a key in the filter, and their word.
func filterBits(key []byte) (word uint32, bits uint64) {
	h := maphash.Bytes(filterSeed, key[:split(key)])
	return uint32(h>>32) % filterWords, 1<<(h%64) | 1<<(h>>6%64) | 1<<(h>>12%64)
}

// add copies a key and its value to the end.
func (p *pairs) add(key, value []byte) {
	word, bits := filterBits(key)
	p.filter[word] |= bits
	at, space := uint32(len(p.data)), 0
	if len(key) > 0 {
		space = min(int(key[0]), spaceCount-1)
	}
	p.data = append(append(p.data, key...), value...)
	p.size += len(key) + len(value) + pairBytes
	p.spaces[space] = append(p.spaces[space], pair{
		key: at, value: at + uint32(len(key)), end: uint32(len(p.data)), word: word,
	})
}

// mayHave reports false if there is neither key nor another version of its user key.
func (p *pairs) mayHave(key []byte) bool {
	word, bits := filterBits(key)
	return p.filter[word]&bits == bits
}

func (p *pairs) key(at pair) []byte { return p.data[at.key:at.value] }

// compare orders pairs by their keys, and equal keys by their age.
func (p *pairs) compare(a, b pair) int {
	if a.rank != b.rank {
		return cmp.Compare(a.rank, b.rank)
	}
	if order := bytes.Compare(p.key(a), p.key(b)); order != 0 {
		return order
	}
	return cmp.Compare(a.key, b.key)
}

// rank sets the ranks, from the bytes that follow the prefix which all keys have.
func (p *pairs) rank(list []pair) {
	if len(list) == 0 {
		return
	}
	shared := p.key(list[0])
	for _, at := range list {
		key, n := p.key(at), 0
		if bytes.HasPrefix(key, shared) {
			continue
		}
		for n < len(key) && key[n] == shared[n] {
			n++
		}
		shared = shared[:n]
	}
	for i, at := range list {
		var next [8]byte
		copy(next[:], p.key(at)[len(shared):])
		list[i].rank = binary.BigEndian.Uint64(next[:])
	}
}

// sorted yields all pairs in the order of compare. It does not touch the filter, so mayHave may
// run meanwhile. Values that were replaced stay: only a full memtable leads to a flush, and the
// Raft log is kept until then.
func (p *pairs) sorted(yield func(key, value []byte) bool) {
	for _, list := range p.spaces {
		p.rank(list)
		slices.SortFunc(list, p.compare)
		for _, at := range list {
			if !yield(p.key(at), p.data[at.value:at.end]) {
				return
			}
		}
	}
}

// clear empties p and keeps its memory.
func (p *pairs) clear() {
	for i, list := range p.spaces {
		for _, at := range list {
			p.filter[at.word] = 0
		}
		p.spaces[i] = list[:0]
	}
	p.data, p.size = p.data[:0], 0
}
