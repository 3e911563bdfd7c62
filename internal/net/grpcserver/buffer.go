package grpcserver

import (
	"math/bits"
	"slices"
	"sync"
)

// buffer is a pooled byte slice. Large buffers are pooled by size class, so a short
// message never pins much memory and a long one reuses warm memory.
type buffer struct{ bytes []byte }

const (
	// smallBytes is the largest buffer of the common pool, pooledBytesMax the largest of all.
	smallBits      = 16
	smallBytes     = 1 << smallBits
	pooledBitsMax  = 23
	pooledBytesMax = 1 << pooledBitsMax
	// classBits gives four size classes per power of two.
	classBits = 2
)

var (
	smallBuffers = sync.Pool{New: func() any { return new(buffer) }}
	// sizedBuffers has a pool for each class.
	sizedBuffers [(pooledBitsMax - smallBits) << classBits]sync.Pool
)

// classOf returns the smallest size class that holds size bytes. It requires smallBytes <
// size <= pooledBytesMax.
func classOf(size int) (class, capacity int) {
	power := bits.Len(uint(size-1)) - 1
	step := 1 << (power - classBits)
	steps := (size - 1<<power + step - 1) / step
	return (power-smallBits)<<classBits + steps - 1, 1<<power + steps*step
}

func newBuffer() *buffer {
	b := smallBuffers.Get().(*buffer)
	b.bytes = b.bytes[:0]
	return b
}

// grow raises the capacity to at least size. Small sizes are left to append.
func (b *buffer) grow(size int) {
	if size <= max(cap(b.bytes), smallBytes) {
		return
	}
	if size > pooledBytesMax {
		b.bytes = slices.Grow(b.bytes, size-len(b.bytes))
		return
	}
	class, capacity := classOf(size)
	other, ok := sizedBuffers[class].Get().(*buffer)
	if !ok {
		other = &buffer{bytes: make([]byte, 0, capacity)}
	}
	b.bytes, other.bytes = append(other.bytes[:0], b.bytes...), b.bytes
	other.release()
}

func (b *buffer) release() {
	switch size := cap(b.bytes); {
	case size <= smallBytes:
		smallBuffers.Put(b)
	case size <= pooledBytesMax:
		if class, capacity := classOf(size); capacity == size {
			sizedBuffers[class].Put(b)
		}
	}
}
