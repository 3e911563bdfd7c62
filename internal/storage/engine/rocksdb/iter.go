//go:build rocksdb

package rocksdb

// #include "binding.h"
import "C"

import (
	"bytes"
	"encoding/binary"
	"sync"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

const (
	// windowBytes is the usual size of a window.
	windowBytes = 16 << 10
	// windowPairsMax bounds the pairs that are read ahead.
	windowPairsMax = 256
	windowGrowth   = 4
	pairHeader     = 8
	// NextUserKey steps over up to this many versions or bytes, which cost as much as a
	// seek, before it seeks.
	passedMax      = 16
	passedBytesMax = 32 << 10
)

// iterator implements engine.Iterator. It reads pairs ahead into a window: one call of
// RocksDB costs as much as several pairs do.
//
//	pairs     a  b  c │ d  e  f  g │ h …
//	window            │    ▲       │◀── RocksDB's iterator stands at g or h
//	                  └ at ┘
type iterator struct {
	view
	it *C.rocks_iter
	// window has the pairs in the order in which they were read; back means that they
	// were read backwards.
	window *[]byte
	back   bool
	// pairs are the offsets of the pairs in the window; at is the index of the current
	// one.
	pairs []int
	at    int
	// end is the side on which the iterator is past all pairs, 0 if it is at a pair.
	end int
	// most is how many pairs are read next.
	most int
	err  error
}

var windows = sync.Pool{New: func() any {
	b := make([]byte, windowBytes)
	return &b
}}

func (v view) newIter(lower, upper []byte) (engine.Iterator, error) {
	if err := v.enter(); err != nil {
		return nil, err
	}
	defer v.leave()
	if upper != nil && bytes.Compare(lower, upper) >= 0 {
		lower, upper = []byte{0}, []byte{0} // RocksDB takes no upper bound of length 0
	}
	v.iterators.Add(1)
	return &iterator{view: v, window: windows.Get().(*[]byte), it: v.rocksIter(lower, upper)}, nil
}

func (v view) rocksIter(lower, upper []byte) *C.rocks_iter {
	return C.rocks_iter_new(v.db, v.snapshot, chars(lower), C.size_t(len(lower)),
		chars(upper), C.size_t(len(upper)))
}

// SetBounds replaces RocksDB's iterator, whose bounds are fixed.
func (i *iterator) SetBounds(lower, upper []byte) {
	i.pairs, i.end = i.pairs[:0], 0
	if i.err != nil {
		return
	}
	if i.err = i.enter(); i.err != nil {
		return
	}
	defer i.leave()
	C.rocks_iter_free(i.it)
	i.it = i.rocksIter(lower, upper)
}

// move repositions RocksDB's iterator and refills the window.
func (i *iterator) move(how C.int, key []byte, back bool) bool {
	i.pairs, i.at, i.back = i.pairs[:0], 0, back
	if i.err != nil {
		return false
	}
	if i.err = i.enter(); i.err != nil {
		return false
	}
	defer i.leave()
	for {
		buf := *i.window
		r := C.rocks_iter_move(i.it, how, flag(back), chars(key), C.size_t(len(key)),
			chars(buf), C.size_t(len(buf)), C.size_t(i.most))
		if i.err = i.wrap(r, "iterate"); i.err != nil {
			return false
		}
		if r.count > 0 {
			i.end = 0
			i.index(int(r.count))
			return true
		}
		if r.size == 0 {
			i.end = 1
			if back {
				i.end = -1
			}
			return false
		}
		grown := make([]byte, 2*r.size)
		i.window, how = &grown, C.ROCKS_STAY
	}
}

// index finds the pairs of a window.
func (i *iterator) index(count int) {
	at := 0
	for range count {
		i.pairs = append(i.pairs, at)
		k, v := i.sizes(at)
		at += pairHeader + k + v
	}
	i.most = min(windowGrowth*i.most, windowPairsMax)
}

// sizes returns the lengths of the key and the value of the pair at an offset.
func (i *iterator) sizes(at int) (key, value int) {
	w := (*i.window)[at:]
	return int(binary.NativeEndian.Uint32(w)), int(binary.NativeEndian.Uint32(w[4:]))
}

// jump seeks and resets the read-ahead, since few pairs may be needed.
func (i *iterator) jump(how C.int, key []byte, back bool) bool {
	i.most = 2
	return i.move(how, key, back)
}

func (i *iterator) First() bool { return i.jump(C.ROCKS_FIRST, nil, false) }

func (i *iterator) Last() bool { return i.jump(C.ROCKS_LAST, nil, true) }

func (i *iterator) SeekGE(key []byte) bool { return i.jump(C.ROCKS_SEEK_GE, key, false) }

func (i *iterator) SeekLT(key []byte) bool { return i.jump(C.ROCKS_SEEK_LT, key, true) }

func (i *iterator) Next() bool { return i.step(false) }

func (i *iterator) Prev() bool { return i.step(true) }

// step moves to the next pair, or to the previous one.
func (i *iterator) step(back bool) bool {
	switch {
	case i.end > 0 && back:
		return i.Last()
	case i.end < 0 && !back:
		return i.First()
	case i.end != 0 || len(i.pairs) == 0:
		return false
	}
	if back != i.back {
		if i.at > 0 {
			i.at--
			return true
		}
		return i.turn(back)
	}
	if i.at+1 < len(i.pairs) {
		i.at++
		return true
	}
	if back {
		return i.move(C.ROCKS_PREV, nil, true)
	}
	return i.move(C.ROCKS_NEXT, nil, false)
}

// turn reverses direction at the first pair of the window.
func (i *iterator) turn(back bool) bool {
	key := bytes.Clone(i.Key())
	if back {
		return i.SeekLT(key)
	}
	return i.SeekGE(append(key, 0))
}

func (i *iterator) NextUserKey(past []byte) bool {
	size := 0
	for n := 0; n < passedMax && size < passedBytesMax && !i.back; n++ {
		if !i.Next() {
			return false
		}
		if bytes.Compare(i.Key(), past) >= 0 {
			return true
		}
		size += len(i.Value())
	}
	return i.SeekGE(past)
}

func (i *iterator) Key() []byte {
	if len(i.pairs) == 0 {
		return nil
	}
	at := i.pairs[i.at]
	k, _ := i.sizes(at)
	at += pairHeader
	return (*i.window)[at : at+k : at+k]
}

func (i *iterator) ValueBytes() int { return len(i.Value()) }

func (i *iterator) Value() []byte {
	if len(i.pairs) == 0 {
		return nil
	}
	at := i.pairs[i.at]
	k, v := i.sizes(at)
	at += pairHeader + k
	return (*i.window)[at : at+v : at+v]
}

func (i *iterator) Error() error { return i.err }

func (i *iterator) Close() error {
	if i.it == nil {
		return i.err
	}
	if len(*i.window) == windowBytes {
		windows.Put(i.window)
	}
	i.pairs = nil
	if i.enter() == nil {
		C.rocks_iter_free(i.it)
		i.leave()
	}
	i.it = nil
	i.iterators.Add(-1)
	return i.err
}
