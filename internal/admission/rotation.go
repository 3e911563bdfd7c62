package admission

import "container/list"

// rotation is a queue in which keys take turns. The values of one key keep their order. The zero
// value is empty.
type rotation[T any] struct {
	// order has a *keyQueue for each key with values, the next one first.
	order list.List
	byKey map[any]*list.Element
	len   int
}

type keyQueue struct {
	key    any
	values list.List
}

// Ahead is a key that begins in front of the others, and then takes turns with them.
type Ahead struct{}

// place is where a value is in a rotation.
type place struct{ key, value *list.Element }

func (r *rotation[T]) push(key any, value T) place {
	at := r.byKey[key]
	if at == nil {
		if r.byKey == nil {
			r.byKey = map[any]*list.Element{}
		}
		at = r.order.PushBack(&keyQueue{key: key})
		if r.byKey[key] = at; key == (Ahead{}) {
			r.order.MoveToFront(at)
		}
	}
	r.len++
	return place{at, at.Value.(*keyQueue).values.PushBack(value)}
}

// first returns the next value. The rotation must not be empty.
func (r *rotation[T]) first() T {
	return r.order.Front().Value.(*keyQueue).values.Front().Value.(T)
}

// rotate puts the key of the next value behind the others.
func (r *rotation[T]) rotate() { r.order.MoveToBack(r.order.Front()) }

func (r *rotation[T]) remove(p place) {
	q := p.key.Value.(*keyQueue)
	r.len--
	if q.values.Remove(p.value); q.values.Len() == 0 {
		r.order.Remove(p.key)
		delete(r.byKey, q.key)
	}
}
