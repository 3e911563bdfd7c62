package mvcc

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// pairBytes estimates a key's overhead in a response or an effect, beside its bytes.
const pairBytes = 32

// budget limits the bytes that a request may return and delete: even a small request
// can name a huge range. most 0 is no limit.
type budget struct {
	most, spent int
	// paged means that the response is a page, whose client asks for the rest. It ends before
	// a key that does not fit.
	paged bool
}

// LowerBound returns the lower of two limits, where 0 is none.
func LowerBound(a, b int) int {
	if a <= 0 || b > 0 && b < a {
		return max(b, 0)
	}
	return a
}

// longPairBytes is the size above which a pair counts for less than its bytes.
const longPairBytes = 4 << 20

// costOf returns what a key takes whose own bytes and value have a size. A long pair takes less
// than half of the budget, so that any node can return any two that are stored.
func (b *budget) costOf(size int) int {
	if size > longPairBytes && b.most > longPairBytes {
		size = min(size, b.most/9*4)
	}
	return size + pairBytes
}

func (b *budget) costOfAll(pairs []kv.KeyValue) (bytes int) {
	for i := range pairs {
		bytes += b.costOf(len(pairs[i].Key) + len(pairs[i].Value))
	}
	return bytes
}

// fits reports whether spend would take a key.
func (b *budget) fits(size int) bool { return b.most == 0 || b.spent+b.costOf(size) <= b.most }

// spend takes a key with size bytes of its own and its value, or returns
// kv.ErrTooLarge.
func (b *budget) spend(size int) error { return b.take(b.costOf(size)) }

// take is spend for bytes that include the overhead of their keys.
func (b *budget) take(bytes int) error {
	if b.spent += bytes; b.most > 0 && b.spent > b.most {
		return fmt.Errorf("%w: what it returns or deletes takes over %d bytes; read with a limit, "+
			"and delete a range by a request of its own that does not return what it deletes",
			kv.ErrTooLarge, b.most)
	}
	return nil
}
