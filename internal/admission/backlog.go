package admission

import (
	"container/list"

	"github.com/miruvor/miruvor/internal/kv"
)

// length divides requests by their cost.
type length uint8

const (
	short length = iota
	long
	lengths
)

// flow has an account's requests of one kind and length to one shard. Its connections take turns.
// So do flows, so that an account's renewals don't wait behind its own lists.
type flow struct {
	flowKey
	waiting rotation[*Turn]
	// turns counts those that wait or are in flight. overdue is the cost of the overdue ones.
	turns   int
	overdue int64
	// place is set while the flow is ready: a turn waits, and less than a window is overdue.
	place *list.Element
}

type flowKey struct {
	shard  kv.ShardID
	kind   Kind
	length length
	vital  bool
}

// backlog is an account's part of the fairQueue.
type backlog struct {
	tag int64
	// index is its place in the accountHeap, while it is ready.
	index int
	// waiting and running count turns, without the overdue ones.
	waiting, running int
	flows            map[flowKey]*flow
	ready            [lengths]list.List
	// shortsDue is the cost of short requests that may go before the next long one.
	shortsDue int64
}

// join counts a turn in its flow, until leave.
func (b *backlog) join(t *Turn) *flow {
	key := flowKey{t.work.Shard, t.work.Kind, short, t.work.Vital}
	if t.cost > shortCostMax {
		key.length = long
	}
	f := b.flows[key]
	if f == nil {
		if b.flows == nil {
			b.flows = map[flowKey]*flow{}
		}
		f = &flow{flowKey: key}
		b.flows[key] = f
	}
	f.turns++
	return f
}

func (b *backlog) leave(f *flow) {
	if f.turns--; f.turns == 0 {
		delete(b.flows, f.flowKey)
	}
}

func (b *backlog) setReady(f *flow, ready bool) {
	switch {
	case ready && f.place == nil:
		f.place = b.ready[f.length].PushBack(f)
	case !ready && f.place != nil:
		b.ready[f.length].Remove(f.place)
		f.place = nil
	}
}

func (b *backlog) isReady() bool { return b.ready[short].Len()+b.ready[long].Len() > 0 }

// next returns the next turn of a backlog that is ready.
func (b *backlog) next() *Turn {
	first := b.ready[long].Front()
	if first == nil || b.shortsDue > 0 && b.ready[short].Len() > 0 {
		first = b.ready[short].Front()
	}
	return first.Value.(*flow).waiting.first()
}

// rotate puts the flow of a turn that begins behind the others.
func (b *backlog) rotate(t *Turn) {
	t.flow.waiting.rotate()
	b.ready[t.flow.length].MoveToBack(t.flow.place)
	b.noteBegun(t)
}

func (b *backlog) noteBegun(t *Turn) {
	if b.shortsDue -= t.cost; t.flow.length == long {
		b.shortsDue = t.cost
	}
}

// accountHeap is a heap.Interface with the lowest tag first.
type accountHeap []*Account

func (h *accountHeap) Len() int           { return len(*h) }
func (h *accountHeap) Less(i, j int) bool { return (*h)[i].tag < (*h)[j].tag }

func (h *accountHeap) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].index, all[j].index = i, j
}

func (h *accountHeap) Push(account any) {
	a := account.(*Account)
	a.index, *h = len(*h), append(*h, a)
}

func (h *accountHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
