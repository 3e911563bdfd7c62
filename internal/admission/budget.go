package admission

// Budget bounds the memory that callers hold, of all resources together. 0 is no bound.
type Budget struct {
	// Bytes is for the resources that are memory, and must be at least the size of each. The
	// overhead leaves them less.
	Bytes int64
	// OverheadBytes is for connections, streams, calls and watches. It must be below Bytes.
	OverheadBytes int64
	// IsShort, unless nil, reports whether the process is near its limit. The budget then counts
	// as used: its bounds are estimates, and leave out what peers send.
	IsShort func() bool
}

// budget applies a Budget. Each book divides what both its own size and the budget leave, so one
// resource may use what the others don't. The ledger's lock guards it.
//
// Requests wait for one kind of memory while they hold earlier ones, which could fill the budget.
// So a kind that is waited for, and that nobody holds, disregards what can't be expected back: the
// earlier kinds of waiting callers, and the overhead. The last kind that is waited for thus serves
// at least one request at a time, if need be beyond the budget.
type budget struct {
	Budget
	// books are those of memory, in the order of their resources. counted are all others.
	books, counted []book
	ports          [ports]*port
}

const (
	// One part in floorDivisor always counts as free, so a caller that holds little is served.
	floorDivisor = 256
	// A request in a port takes about requestBytes, and a write is copied when it is decoded.
	requestBytes, writeCopies = 16 << 10, 2
)

// held returns the sum of all kinds of memory. An overdraft stays with its own kind: unread
// events, for one, count for each stream that shares them.
func (g *budget) held() (bytes int64) {
	for i := range g.books {
		bytes += min(g.books[i].total, g.books[i].size)
	}
	return bytes
}

// overhead returns the memory of the resources that are counted in units.
func (g *budget) overhead() (bytes int64) {
	for i := range g.counted {
		bytes += g.counted[i].total * g.counted[i].unitBytes
	}
	return bytes
}

// taken returns the part of Bytes that goes to the overhead, and to the requests in the ports.
// The requests raise it to half of Bytes at most, since they wait for the other kinds.
func (g *budget) taken() int64 {
	reads, _ := g.ports[readPort].limiter.Live() // whose bytes are those of answers
	writes, written := g.ports[writePort].limiter.Live()
	overhead, requests := g.overhead(), (reads+writes)*requestBytes+written*writeCopies
	return max(min(overhead+requests, g.Bytes/2), min(overhead, g.OverheadBytes))
}

// freeFor returns what the budget has left for a book, in that book's unit.
func (g *budget) freeFor(b *book) int64 {
	switch floor := g.Bytes / floorDivisor; {
	case b.resource.isMemory() && g.Bytes > 0:
		return max(g.memoryFor(b), floor)
	case b.unitBytes > 0 && g.OverheadBytes > 0:
		return max(g.unlessShort(g.OverheadBytes-g.overhead()), floor) / b.unitBytes
	}
	return Unlimited
}

func (g *budget) memoryFor(b *book) int64 {
	free := g.Bytes - g.held()
	if b.total > 0 || len(b.lines) == 0 {
		return g.unlessShort(free - g.taken())
	}
	for i := range g.books[:b.resource] {
		free += g.heldByWaiters(&g.books[i])
	}
	return free
}

func (g *budget) isShort() bool { return g.IsShort != nil && g.IsShort() }

func (g *budget) unlessShort(free int64) int64 {
	if g.isShort() {
		return 0
	}
	return free
}

// heldByWaiters returns what those callers hold of a kind that wait for a later one.
func (g *budget) heldByWaiters(b *book) (bytes int64) {
	later := g.books[b.resource+1:]
	for a, held := range b.held {
		for i := range later {
			if later[i].lines[a] != nil {
				bytes += held
				break
			}
		}
	}
	return min(bytes, b.size)
}

// serve serves those that wait for memory. Later kinds go first: their requests hold more already,
// and are closer to giving it back.
func (g *budget) serve() {
	for i := len(g.books) - 1; i >= 0; i-- {
		g.books[i].serve()
	}
}

// isWantedFrom reports whether a caller waits for the budget alone, and a book is a kind of memory
// with at least half of the mean.
func (g *budget) isWantedFrom(holder *book) bool {
	if !holder.resource.isMemory() || 2*holder.total*int64(len(g.books)) < g.held() {
		return false
	}
	for i := range g.books {
		b := &g.books[i]
		if w := b.next(); w != nil && b.fitsIn(b.free(), w.hold.account, w.n, b.factor) {
			return true
		}
	}
	return false
}
