package replica

import "slices"

// locker is a transaction that holds locks, or waits for them.
type locker interface {
	comparable
	lockSet() *lockSet
}

// lockIndex finds the transactions of a list whose locks conflict with others. Comparing hundreds
// of large transactions pairwise would take seconds.
//
// The list only grows at its end. Its transactions are indexed once it is long and is searched, so
// that the usual few cost nothing.
type lockIndex[T locker] struct {
	indexed map[T]bool
	// byKey has those that lock a single key, wide those that lock anything else.
	byKey map[string]keyLockers[T]
	wide  []T
}

// keyLockers are the transactions that lock a key, and those of them that write it.
type keyLockers[T locker] struct{ all, writers []T }

// fewLockers are compared one by one.
const fewLockers = 8

// conflicts reports whether a transaction of the list that passes counts conflicts with want.
func (x *lockIndex[T]) conflicts(list []T, want *lockSet, counts func(T) bool) bool {
	compare := func(want *lockSet) bool {
		return slices.ContainsFunc(list, func(t T) bool {
			return t.lockSet().conflicts(want) && counts(t)
		})
	}
	if len(list) <= fewLockers {
		return compare(want)
	}
	x.addNew(list)
	for key := range want.keys(want.written) {
		if slices.ContainsFunc(x.byKey[string(key)].all, counts) {
			return true
		}
	}
	for key := range want.keys(want.all) {
		if slices.ContainsFunc(x.byKey[string(key)].writers, counts) {
			return true
		}
	}
	inRange := func(t T) bool { return t.lockSet().wide().conflicts(want) && counts(t) }
	return slices.ContainsFunc(x.wide, inRange) || !want.wide().isEmpty() && compare(want.wide())
}

// addNew indexes the transactions that were added to the list.
func (x *lockIndex[T]) addNew(list []T) {
	if x.indexed == nil {
		x.indexed, x.byKey = map[T]bool{}, map[string]keyLockers[T]{}
	}
	first := len(list)
	for first > 0 && !x.indexed[list[first-1]] {
		first--
	}
	for _, t := range list[first:] {
		x.indexed[t] = true
		x.update(t, func(list []T) []T { return append(list, t) })
	}
}

// remove forgets a transaction that leaves the list.
func (x *lockIndex[T]) remove(t T) {
	if !x.indexed[t] {
		return
	}
	if delete(x.indexed, t); len(x.indexed) == 0 {
		*x = lockIndex[T]{} // maps don't shrink
		return
	}
	x.update(t, func(list []T) []T {
		return slices.DeleteFunc(list, func(o T) bool { return o == t })
	})
}

// update changes all lists in which a transaction belongs.
func (x *lockIndex[T]) update(t T, change func([]T) []T) {
	set := t.lockSet()
	store := func(key []byte, l keyLockers[T]) {
		if len(l.all) == 0 && len(l.writers) == 0 {
			delete(x.byKey, string(key))
		} else {
			x.byKey[string(key)] = l
		}
	}
	for key := range set.keys(set.all) {
		l := x.byKey[string(key)]
		store(key, keyLockers[T]{change(l.all), l.writers})
	}
	for key := range set.keys(set.written) {
		l := x.byKey[string(key)]
		store(key, keyLockers[T]{l.all, change(l.writers)})
	}
	if !set.wide().isEmpty() {
		x.wide = change(x.wide)
	}
}
