package admission

import "cmp"

// book is the ledger's record of one resource. It does not lock, wait or read a clock.
type book struct {
	rule
	resource Resource
	budget   *budget
	// excess is the part of total by which accounts have overdrawn. Others don't pay for it.
	total, excess int64
	held          map[*Account]int64
	// lines has the accounts that wait.
	lines map[*Account]*line
	// served counts the times that a line was begun or served.
	served uint64
}

// line has the waiters of an account.
type line struct {
	rotation[*waiter]
	// servedAt orders the lines of accounts that hold the same.
	servedAt uint64
}

// waiter waits until n more can be added to a hold.
type waiter struct {
	hold    *Hold
	n       int64
	place   place
	granted chan struct{}
}

// A hold of up to this part of the memory is small. It passes those that wait, and has twice the
// factor, so that a caller's large answers and events don't hold up its small ones.
const smallDivisor = 1024

// try adds n to a hold if that fits, and nobody waits who goes first.
func (b *book) try(h *Hold, n int64) bool {
	a, factor := h.account, b.factor
	if b.resource.isMemory() && h.amount+n <= b.size/smallDivisor {
		factor *= 2
	} else if first := b.next(); first != nil && b.rank(first.hold, first.n) <= b.rank(h, n) {
		return false
	}
	if !b.fits(a, n, factor) {
		return false
	}
	b.add(h, n)
	return true
}

func (b *book) fits(a *Account, n, factor int64) bool {
	return b.fitsIn(min(b.free(), b.budget.freeFor(b)), a, n, factor)
}

// fitsIn is the rule of the ledger, for an amount that is free.
func (b *book) fitsIn(free int64, a *Account, n, factor int64) bool {
	held, left := b.held[a], free-n
	return left >= 0 && held+n <= b.limit(a) && (factor == 0 || held <= factor*left)
}

// free returns what the resource's own bound leaves.
func (b *book) free() int64 { return b.size - b.total + b.excess }

// limit returns the most that an account may hold, however much is free.
func (b *book) limit(a *Account) int64 {
	if a.isTenant && b.tenantMax > 0 {
		return b.tenantMax
	}
	return cmp.Or(b.resource.limitIn(a.share.Load()), b.callerMax, Unlimited)
}

// add adds n, which may be negative.
func (b *book) add(h *Hold, n int64) {
	h.amount += n
	b.total += n
	if b.resource.isMemory() && b.resource != LongAnswers {
		over := b.held[h.account] - b.size*b.factor/(b.factor+1)
		b.excess += max(over+n, 0) - max(over, 0)
	}
	if b.held[h.account] += n; b.held[h.account] == 0 {
		delete(b.held, h.account)
	}
	if h.conn != nil {
		h.conn.held[b.resource] += n
	}
}

// rank is what an account would hold with n more. A long answer may need all of its resource, so
// shorter ones must not pass it.
func (b *book) rank(h *Hold, n int64) int64 {
	if b.resource == LongAnswers {
		n = 0
	}
	return b.held[h.account] + n
}

// next returns the waiter with the lowest rank of those that are first in their lines, or nil.
func (b *book) next() (first *waiter) {
	if len(b.lines) == 0 {
		return nil
	}
	var least int64
	var oldest uint64
	for a, waiting := range b.lines {
		w := waiting.first()
		rank := b.rank(w.hold, w.n)
		isBefore := first == nil || rank < least || rank == least && waiting.servedAt < oldest
		if isBefore && b.held[a] < b.limit(a) {
			first, least, oldest = w, rank, waiting.servedAt
		}
	}
	return first
}

// grant serves those that wait for what the book has freed.
func (b *book) grant() {
	if b.resource.isMemory() {
		b.budget.serve()
	} else {
		b.serve()
	}
}

// serve serves waiters while the next one fits.
func (b *book) serve() {
	for w := b.next(); w != nil && b.fits(w.hold.account, w.n, b.factor); w = b.next() {
		waiting := b.lines[w.hold.account]
		b.served++
		waiting.servedAt = b.served
		waiting.rotate()
		b.remove(w)
		b.add(w.hold, w.n)
		close(w.granted)
	}
}

func (b *book) enqueue(h *Hold, key any, n int64) *waiter {
	if b.lines[h.account] == nil {
		b.served++
		b.lines[h.account] = &line{servedAt: b.served}
	}
	w := &waiter{hold: h, n: n, granted: make(chan struct{})}
	w.place = b.lines[h.account].push(key, w)
	return w
}

// cancel removes a waiter, and reports false if that was served already.
func (b *book) cancel(w *waiter) bool {
	select {
	case <-w.granted:
		return false
	default:
	}
	b.remove(w)
	b.grant() // the next may need less
	return true
}

func (b *book) remove(w *waiter) {
	waiting := b.lines[w.hold.account]
	if waiting.remove(w.place); waiting.len == 0 {
		delete(b.lines, w.hold.account)
	}
}

// isShort reports whether somebody waits for the resource, or it is overdrawn.
func (b *book) isShort() bool { return len(b.lines) > 0 || b.total > b.size }

// isLargeHolder reports whether an account has at least half of the mean.
func (b *book) isLargeHolder(a *Account) bool { return 2*b.held[a]*int64(len(b.held)) >= b.total }
