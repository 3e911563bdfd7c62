package grpcserver

import "testing"

// Each size has a class that holds it, wastes a quarter at most, and no other class's capacity.
func TestBufferClasses(t *testing.T) {
	capacities := map[int]int{}
	for size := smallBytes + 1; size <= pooledBytesMax; size += 1 + size%1021 {
		class, capacity := classOf(size)
		if class >= len(sizedBuffers) || capacity < size || capacity > size+size/4 {
			t.Fatalf("%d bytes: class %d of %d bytes", size, class, capacity)
		}
		if again, _ := classOf(capacity); again != class {
			t.Fatalf("a buffer of class %d would go back to %d", class, again)
		}
		capacities[class] = capacity
	}
	if len(capacities) != len(sizedBuffers) {
		t.Errorf("%d of %d classes are used", len(capacities), len(sizedBuffers))
	}
}

func TestBufferGrows(t *testing.T) {
	b := newBuffer()
	b.bytes = append(b.bytes, "kept"...)
	for _, size := range []int{smallBytes + 1, 1 << 20, pooledBytesMax} {
		if b.grow(size); cap(b.bytes) < size || string(b.bytes) != "kept" {
			t.Errorf("for %d bytes: room for %d, with %q", size, cap(b.bytes), b.bytes)
		}
	}
	b.release()
	if small := newBuffer(); cap(small.bytes) > smallBytes {
		t.Errorf("a new buffer has %d bytes", cap(small.bytes))
	}
}
