package admission

import (
	"cmp"
	"context"
	"maps"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Socket is what the ledger needs of a client's connection.
type Socket interface {
	// Writing returns the number of the write in progress, 0 if there is none.
	Writing() uint64
	// Abort closes it, and does not wait for the client.
	Abort()
}

// Client describes a new connection.
type Client struct {
	// Address has a port. CommonName is that of a verified certificate, if there is one.
	Address, CommonName string
	// Socket is nil for an HTTP/2 request that counts as a connection.
	Socket Socket
}

// Guest returns the name of the client's account while it has no user.
func (c Client) Guest() string {
	if c.CommonName != "" {
		return "certificate " + strconv.Quote(c.CommonName)
	}
	host, _, _ := net.SplitHostPort(c.Address)
	return "address " + cmp.Or(host, "local")
}

// ConnID identifies an open connection of the node.
type ConnID uint64

// Conn is a client's connection. It counts for the user of its last call, and else for its guest.
type Conn struct {
	ID     ConnID
	name   string
	guest  *Account
	socket Socket
	owner  atomic.Pointer[Account]
	// called is set by each call, and cleared by each tick.
	called atomic.Bool
	// requests counts those that ports have admitted. tickets has the last one of each port.
	requests atomic.Int64
	tickets  [ports]atomic.Pointer[Ticket]
	reportAt atomic.Int64
	// answers has the memory that its next answer probably needs, by kind.
	answers [kinds]atomic.Int64

	// The ledger's lock guards the rest. slots are what the connection itself takes, and held is
	// what its calls have.
	slots []*Hold
	held  [resources]int64
	// write is the one in progress at the last tick. idle is the time since the last call, stalled
	// that since write began, and refused that since the connection was refused, in whole ticks.
	write                  uint64
	idle, stalled, refused time.Duration
}

const (
	// TickInterval is the time between two calls of Tick. Counting ticks instead of time keeps a
	// pause of this process from ending connections.
	TickInterval = time.Second
	// A client may leave data unread for as long as it likes: TCP and HTTP/2 open their windows in
	// such large steps that a slow reader looks the same. It has only stalledMaxIfShort while
	// others wait for its memory, and stalledJobMax while it keeps them from a job or a file.
	stalledJobMax     = time.Minute
	stalledMaxIfShort = 3 * time.Second
	// A guest's connection that holds nothing is leaked after leakedAfter without a call.
	leakedAfter = 10 * time.Second
	// refusedMax gives a client at least one tick to read why its connection is closed.
	refusedMax = 3 * TickInterval
)

// Connect records a connection, until its Close.
func (l *Ledger) Connect(client Client) *Conn {
	name := client.Guest()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.guests[name] == nil {
		l.guests[name] = l.newAccount(name)
	}
	l.lastConn++
	c := &Conn{
		ID: l.lastConn, name: connPrefix + client.Address, guest: l.guests[name],
		socket: client.Socket,
	}
	c.answers[List].Store(listMemoryAtFirst)
	c.guest.opened++
	l.conns[c.ID] = c
	c.moveTo(c.guest, guestConnections)
	return c
}

// Close forgets a connection that has ended.
func (c *Conn) Close() {
	l := c.guest.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c.ID)
	c.leave()
	c.guest.opened--
}

// forgetGuests deletes those that have no connection, and hold nothing.
func (l *Ledger) forgetGuests() {
	maps.DeleteFunc(l.guests, func(_ string, a *Account) bool {
		isUsed := a.opened > 0
		for r := 0; r < len(l.books) && !isUsed; r++ {
			isUsed = l.books[r].held[a] > 0
		}
		return !isUsed
	})
}

// moveTo makes the connection count for an account, with one of each resource.
func (c *Conn) moveTo(a *Account, takes ...Resource) {
	c.leave()
	c.owner.Store(a)
	a.conns.Add(1)
	for _, r := range takes {
		h := &Hold{book: &a.ledger.books[r], account: a}
		h.book.add(h, 1)
		c.slots = append(c.slots, h)
	}
}

func (c *Conn) leave() {
	if len(c.slots) > 0 {
		c.owner.Load().conns.Add(-1)
	}
	for _, h := range c.slots {
		h.book.add(h, -1)
	}
	c.slots = nil
}

// WithConn returns a context for the calls of a connection, which may be nil. They are its guest's
// unless WithAccount follows.
func WithConn(ctx context.Context, c *Conn) context.Context {
	if c == nil {
		return ctx
	}
	e := kv.Enclose(ctx)
	e.Conn = c
	return WithAccount(&e, c.guest)
}

// ConnOf returns the connection of a call, or nil.
func ConnOf(ctx context.Context) *Conn {
	c, _ := kv.EnvelopeOf(ctx).Conn.(*Conn)
	return c
}

// Claim notes a call, and counts the connection for its account. Both may be nil. After an error,
// which is kv.ErrTooManyRequests, the caller refuses the call. The ledger soon closes a refused
// connection that no other user has had.
func (c *Conn) Claim(a *Account) error {
	if c == nil {
		return nil
	}
	if c.called.Store(true); a == nil || a == c.guest || a == c.owner.Load() {
		return nil
	}
	if full := c.claim(a); full != nil {
		return (&Hold{book: full, account: a}).refuse()
	}
	return nil
}

func (c *Conn) claim(a *Account) (full *book) {
	l := a.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[c.ID] == nil || c.owner.Load() == a {
		return nil
	}
	takes := []Resource{Connections}
	if c.socket == nil {
		takes = append(takes, Relays)
	}
	for _, r := range takes {
		if b := &l.books[r]; !b.fits(a, 1, b.factor) {
			c.refused = max(c.refused, TickInterval)
			return b
		}
	}
	c.moveTo(a, takes...)
	return nil
}

// HasStalled reports whether a stream must end, whose client has read nothing of it for a time.
func (l *Ledger) HasStalled(ctx context.Context, unread time.Duration) bool {
	c, a := ConnOf(ctx), l.own
	if c != nil {
		a = c.owner.Load()
	}
	l.mu.Lock()
	stalled := l.hasStalled(c, unread)
	l.mu.Unlock()
	if stalled {
		l.NoteRefusal(limitUnread, a.name)
	}
	return stalled
}

func (l *Ledger) hasStalled(c *Conn, unread time.Duration) bool {
	if c == nil || unread < stalledMaxIfShort {
		return false
	}
	owner := c.owner.Load()
	for r := range memories {
		if c.held[r] > 0 && l.isShort(r) && l.books[r].isLargeHolder(owner) {
			return true
		}
	}
	blocksJobs := c.held[Jobs] > 0 && !l.books[Jobs].fits(owner, 1, 0)
	blocksFiles := c.held[Files] > 0 && l.isShort(Files)
	return unread >= stalledJobMax && (blocksJobs || blocksFiles)
}

// IsBusy reports whether memory is short, or a port has used half of one of its limits.
func (l *Ledger) IsBusy() bool {
	for _, p := range l.ports {
		requests, bytes := p.limiter.Stats()
		if 2*requests.Live > requests.Limit || 2*bytes.Live > bytes.Limit {
			return true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for r := range memories {
		if l.isShort(r) {
			return true
		}
	}
	return false
}

// isShort reports whether a resource is short, and only ending calls can free it.
func (l *Ledger) isShort(r Resource) bool {
	b := &l.books[r]
	return (b.isShort() || b.budget.isWantedFrom(b)) && (r != Events || l.eventsGrace == 0)
}

// Tick closes the connections that were refused, and those whose clients don't read what others
// wait for.
func (l *Ledger) Tick() {
	var stalled, refused []*Conn
	l.mu.Lock()
	l.forgetGuests()
	l.budget.serve() // the overhead may have shrunk
	l.eventsGrace = max(l.eventsGrace-TickInterval, 0)
	for _, c := range l.conns {
		if c.socket == nil {
			continue
		}
		if c.tick(); l.hasStalled(c, c.stalled) {
			stalled = append(stalled, c)
		} else if c.refused >= refusedMax && c.owner.Load() == c.guest {
			refused = append(refused, c)
		}
	}
	l.mu.Unlock()
	for _, c := range stalled {
		l.NoteRefusal(limitUnread, c.owner.Load().name)
	}
	for _, c := range append(stalled, refused...) {
		c.socket.Abort()
	}
}

func (c *Conn) tick() {
	if c.idle += TickInterval; c.called.Swap(false) || c.held != [resources]int64{} {
		c.idle = 0
	}
	write := c.socket.Writing()
	if c.stalled += TickInterval; write == 0 || write != c.write {
		c.write, c.stalled = write, 0
	}
	if c.refused > 0 {
		c.refused += TickInterval
	}
}

// MakeRoom is for a client that finds the node at its limit of connections. It closes a guest's
// connection that is leaked, or whose guest has over twice as many, and reports whether it did.
func (l *Ledger) MakeRoom(client Client) bool {
	victim := l.spareConn(client.Guest())
	if victim == nil {
		l.NoteRefusal(rules[Connections].name, client.Guest())
		return false
	}
	l.NoteRefusal(rules[guestConnections].name, victim.guest.name)
	victim.socket.Abort()
	return true
}

// spareConn chooses a leaked connection before others, then by the largest guest, then the idlest.
func (l *Ledger) spareConn(guest string) (victim *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.books[guestConnections].held[l.guests[guest]]
	for _, c := range l.conns {
		if c.socket == nil || c.owner.Load() != c.guest {
			continue
		}
		if c.refused > 0 || c.idle >= leakedAfter && !c.called.Load() {
			victim = c
			break
		}
		if has := c.guest.conns.Load(); has > 2*(own+1) && (victim == nil || cmp.Or(
			cmp.Compare(has, victim.guest.conns.Load()), cmp.Compare(c.idle, victim.idle)) > 0) {
			victim = c
		}
	}
	if victim != nil {
		delete(l.conns, victim.ID) // so that it makes room only once
	}
	return victim
}
