package admission

import (
	"container/heap"
	"container/list"
	"sync"
	"time"
)

// fairQueue lets accounts take turns by start-time fair queueing (Goyal, Vin and Cheng, 1996). Each
// account has a tag, which grows by cost ÷ weight with each of its requests. Whenever the window
// has room, the waiting account with the lowest tag goes next.
type fairQueue struct {
	now func() time.Time

	mu     sync.Mutex
	window costWindow
	// clock is the highest tag with which a turn has begun.
	clock int64
	// ready has the accounts with ready flows. waiting counts the waiting turns of all flows.
	ready   accountHeap
	waiting int
	// running has the turns in flight that are not overdue, oldest first, and cost their cost by
	// length. Each length has the whole window, so that one long request leaves room for others.
	running list.List
	cost    [lengths]int64
	// skipped is the part of cost that quiet accounts have begun without waiting for room.
	skipped [lengths]int64
	// timer finds overdue turns while others wait. It is nil if it is not set.
	timer *time.Timer
}

const (
	// tagScale keeps cost ÷ weight precise. At 1 GB a second, tags last for 18 years.
	tagScale = 16
	// creditMax is the cost that an account can save up by asking for less than its share.
	creditMax = 1 << 20
	// An account with no request waiting and fewer than quietRequests in flight is quiet.
	quietRequests = 8
	// A request in flight for overdueAfter probably waits for a leader or a lock. It then counts
	// only against its own flow.
	overdueAfter = 200 * time.Millisecond
)

// add queues a turn, and reports whether it has begun.
func (q *fairQueue) add(t *Turn) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	a, now := t.account, q.now()
	t.flow = a.join(t)
	if a.waiting == 0 {
		q.limitCredit(a)
		// A quiet account need not wait for room: it adds little. It goes into no debt by short
		// requests, since the clock is slow beside a high weight.
		switch hasCredit := a.tag < q.clock; {
		case t.flow.length == short && a.running < quietRequests:
			if q.skip(t, now); hasCredit {
				q.charge(a, t.cost)
			}
			return true
		case hasCredit && a.running == 0:
			q.skip(t, now)
			q.charge(a, t.cost)
			return true
		case len(q.ready) == 0 && t.flow.overdue == 0 && q.hasRoom(t.flow.length):
			q.clock = max(q.clock, a.tag) // as dispatch would
			a.noteBegun(t)
			q.begin(t, now)
			q.charge(a, t.cost)
			return true
		}
	}
	t.queued = t.flow.waiting.push(t.conn, t)
	a.waiting++
	q.waiting++
	q.update(a, t.flow)
	if q.dispatch(now); t.began.IsZero() {
		t.begun = make(chan struct{})
	}
	return t.begun == nil
}

// stopWaiting takes a turn out of the queue, and reports whether it has begun. A vital one does.
func (q *fairQueue) stopWaiting(t *Turn) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !t.began.IsZero() {
		return true
	}
	now := q.now()
	if q.remove(t); t.work.Vital {
		q.begin(t, now)
		q.charge(t.account, t.cost)
	} else {
		t.account.leave(t.flow)
	}
	q.dispatch(now)
	return t.work.Vital
}

// end ends a turn that has cost extra more than expected.
func (q *fairQueue) end(t *Turn, extra int64, served bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a, now := t.account, q.now()
	if t.place != nil {
		q.stopCounting(t)
	} else {
		t.flow.overdue -= t.cost
	}
	if served {
		q.window.observe(t, now)
	}
	if q.charge(a, extra); q.waiting == 0 {
		q.clock = max(q.clock, a.tag) // what nobody else wanted is no debt
	}
	q.update(a, t.flow)
	a.leave(t.flow)
	q.dispatch(now)
}

// dispatch begins turns while the window has room for the next.
func (q *fairQueue) dispatch(now time.Time) {
	q.markOverdue(now)
	for len(q.ready) > 0 {
		a := q.ready[0]
		t := a.next()
		if !q.hasRoom(t.flow.length) {
			q.window.wasFull = true
			q.setTimer()
			return
		}
		q.clock = max(q.clock, a.tag)
		a.rotate(t)
		q.remove(t)
		q.begin(t, now)
		q.charge(a, t.cost)
	}
}

// hasRoom reports whether a waiting turn may begin. Many quiet accounts can fill any window. Those
// that wait may then have as much in flight as a quiet one each.
func (q *fairQueue) hasRoom(l length) bool {
	least := min(q.skipped[l], int64(len(q.ready))*quietRequests*requestCost)
	return q.cost[l] < q.window.limit() || q.cost[l]-q.skipped[l] < least
}

// skip begins a turn of a quiet account.
func (q *fairQueue) skip(t *Turn, now time.Time) {
	t.skipped = true
	q.skipped[t.flow.length] += t.cost
	q.begin(t, now)
}

func (q *fairQueue) begin(t *Turn, now time.Time) {
	t.began, t.place = now, q.running.PushBack(t)
	t.unloaded = q.window.isUnloaded(t.flow.length, q.cost)
	t.account.running++
	q.cost[t.flow.length] += t.cost
	if t.begun != nil {
		close(t.begun)
	}
}

// remove removes a waiting turn from its flow.
func (q *fairQueue) remove(t *Turn) {
	t.flow.waiting.remove(t.queued)
	t.account.waiting--
	q.waiting--
	q.update(t.account, t.flow)
}

// stopCounting removes a running turn from the window.
func (q *fairQueue) stopCounting(t *Turn) {
	q.running.Remove(t.place)
	t.place = nil
	t.account.running--
	if q.cost[t.flow.length] -= t.cost; t.skipped {
		q.skipped[t.flow.length] -= t.cost
	}
}

func (q *fairQueue) markOverdue(now time.Time) {
	for q.running.Len() > 0 {
		t := q.running.Front().Value.(*Turn)
		if now.Sub(t.began) < overdueAfter {
			return
		}
		q.stopCounting(t)
		t.flow.overdue += t.cost
		q.update(t.account, t.flow)
	}
}

func (q *fairQueue) setTimer() {
	if q.timer != nil {
		return
	}
	q.timer = time.AfterFunc(overdueAfter/4, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.timer = nil
		q.dispatch(q.now())
	})
}

// update notes whether a flow is ready, and with it its account.
func (q *fairQueue) update(a *Account, f *flow) {
	wasReady := a.isReady()
	a.setReady(f, f.waiting.len > 0 && f.overdue < q.window.size)
	switch {
	case wasReady && !a.isReady():
		heap.Remove(&q.ready, a.index)
	case !wasReady && a.isReady():
		q.limitCredit(a)
		heap.Push(&q.ready, a)
	}
}

func (q *fairQueue) charge(a *Account, cost int64) {
	if a.tag += cost * tagScale / a.weight(); a.isReady() {
		heap.Fix(&q.ready, a.index)
	}
}

// limitCredit is for an account that is not in q.ready.
func (q *fairQueue) limitCredit(a *Account) {
	a.tag = max(a.tag, q.clock-creditMax*tagScale/a.weight())
}
