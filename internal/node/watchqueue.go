package node

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/watch"
)

// watchQueue holds the deliveries of a stream that its receiver has not taken. Once it
// is empty it uses the same memory again.
type watchQueue struct {
	// list[first:] are waiting. The elements before are zeros.
	list  []watch.Delivery
	first int
}

// watchQueueKeptMax is the largest capacity, in deliveries, that an empty queue keeps.
const watchQueueKeptMax = 1000

func (q *watchQueue) empty() bool { return q.first == len(q.list) }

func (q *watchQueue) push(d watch.Delivery) {
	if len(q.list) == cap(q.list) && q.first > len(q.list)/2 {
		n := copy(q.list, q.list[q.first:])
		clear(q.list[n:])
		q.list, q.first = q.list[:n], 0
	}
	q.list = append(q.list, d)
}

// pop removes and returns the first delivery. The queue must not be empty.
func (q *watchQueue) pop() watch.Delivery {
	d := q.list[q.first]
	q.list[q.first] = watch.Delivery{}
	q.first++
	q.reset()
	return d
}

// drop removes all deliveries for which f reports true.
func (q *watchQueue) drop(f func(watch.Delivery) bool) {
	q.list = q.list[:q.first+len(slices.DeleteFunc(q.list[q.first:], f))]
	q.reset()
}

// reset makes the memory of an empty queue usable again.
func (q *watchQueue) reset() {
	switch {
	case !q.empty():
	case cap(q.list) > watchQueueKeptMax:
		*q = watchQueue{}
	default:
		q.list, q.first = q.list[:0], 0
	}
}
