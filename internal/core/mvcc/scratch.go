package mvcc

import "sync"

// scratch has buffers for keys and the heads of versions on their way to the engine. They
// escape through its interface, so each call would allocate them otherwise.
type scratch struct {
	key, head []byte
	// budget limits the current call.
	budget budget
}

// scratchBytesMax is the largest buffer to keep for the next call.
const scratchBytesMax = 64 << 10

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func getScratch() *scratch {
	return scratches.Get().(*scratch)
}

func (s *scratch) release() {
	if cap(s.key) <= scratchBytesMax {
		scratches.Put(s)
	}
}
