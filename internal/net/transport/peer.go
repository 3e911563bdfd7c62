package transport

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// peer is another node of the cluster. Its goroutine, run, keeps a connection to it and
// sends the queued messages.
type peer struct {
	id kv.NodeID
	t  *Transport
	queues
	counters  counters
	connected atomic.Bool
	// redial cuts run's backoff short when the peer dials this node or changes its address.
	redial chan struct{}
	// reportedDown is set once Handler.Unreachable has been called. Only run uses it.
	reportedDown bool
	// breaks counts consecutive direct connections that broke before Timing.StableAfter.
	breaks atomic.Int32
	// snapshotBreaks counts consecutive direct snapshot connections that broke. They may
	// be the only ones with large packets.
	snapshotBreaks atomic.Int32
	// stalls is PeerStatus.Stalls.
	stalls atomic.Int32
	// speaksPlain makes the next dial use plaintext, after TLS has failed.
	speaksPlain atomic.Bool
	ctx         context.Context // ends with stop
	stop        context.CancelFunc

	mu sync.Mutex
	addresses
	process
	in       *inbound // the last connection that the peer dialled, nil before the first
	out      *conn    // the connection that run sends on, nil if there is none
	problems problems
	downtime kv.Downtime
}

// problems are the last logged errors of the two directions, "" if there is none.
type problems struct {
	out, in string
	// refusedAt is when the peer first rejected this node, zero once the peer is
	// reached.
	refusedAt time.Time
	// asCopy is PeerStatus.RefusedAsCopy.
	asCopy bool
}

// inbound is a connection that the peer dialled. done is closed after its last message
// was delivered.
type inbound struct {
	conn *conn
	done chan struct{}
}

func (in *inbound) open() bool {
	if in == nil {
		return false
	}
	select {
	case <-in.done:
		return false
	default:
		return true
	}
}

// startPeer is called with t.mu held.
func (t *Transport) startPeer(node wire.Node) *peer {
	p := &peer{
		id: node.ID, t: t, addresses: addresses{node: node, listed: node.Peer},
		queues: newQueues(t.opts.Limits), redial: make(chan struct{}, 1),
	}
	p.problems.out = "not reached yet"
	p.downtime = kv.Downtime{DownSince: time.Now(), DownEarlier: true}
	p.ctx, p.stop = context.WithCancel(t.ctx)
	t.running.Go(p.run)
	return p
}

// replaceInbound makes c the connection that messages of the peer are read from. It
// closes the previous one and waits until its last message was delivered. It returns
// nil if c is older than the current connection: the end of its handshake arrived late,
// for instance through a relay, and the peer no longer uses it.
func (p *peer) replaceInbound(c *conn) (release func()) {
	mine := &inbound{conn: c, done: make(chan struct{})}
	p.mu.Lock()
	old := p.in
	if old != nil && c.helloAt.Before(old.conn.helloAt) {
		p.mu.Unlock()
		return nil
	}
	p.in = mine
	p.mu.Unlock()
	if old != nil {
		old.conn.fail(errors.New("the peer opened a new connection"))
		<-old.done
	}
	return func() { close(mine.done) }
}

// logOutbound logs why the peer can't be reached, if the reason changed.
func (p *peer) logOutbound(err error) { p.logChange(&p.problems.out, "peer can't be reached", err) }

// noteRefusal sets refusedAt if the peer has rejected this node, and tells the Handler if
// that is permanent.
func (p *peer) noteRefusal(err error) {
	r, ok := errors.AsType[*refusal](err)
	if ok && r.byPeer && r.text == ErrRemoved.Error() {
		p.t.opts.Handler.Removed()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.problems.asCopy = ok && r.byPeer && r.text == refusedAsCopy
	if ok && r.byPeer && p.problems.refusedAt.IsZero() {
		p.problems.refusedAt = time.Now()
	}
}

// logReached logs that the peer is reached, directly or by a detour.
func (p *peer) logReached(c *conn) {
	p.mu.Lock()
	p.problems.refusedAt, p.problems.asCopy = time.Time{}, false
	p.mu.Unlock()
	if c.detour == nil {
		p.logChange(&p.problems.out, "", nil)
	} else {
		p.logChange(&p.problems.out, "messages to peer go through another node", c.detour)
	}
}

// reachedDirectly reports whether there is a direct connection to the peer.
func (p *peer) reachedDirectly() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out != nil && p.out.detour == nil && p.connected.Load()
}

// via returns the relay of the detour to the peer, 0 if there is no detour.
func (p *peer) via() kv.NodeID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.viaLocked()
}

func (p *peer) viaLocked() kv.NodeID {
	if p.out == nil || p.out.detour == nil {
		return 0
	}
	return p.out.detour.relay.id
}

// logInbound logs a change in whether the peer's connections are rejected; nil means accepted.
func (p *peer) logInbound(err error) {
	p.logChange(&p.problems.in, "refused the connection of a peer", err)
}

func (p *peer) logChange(last *string, message string, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	p.mu.Lock()
	changed := *last != text
	*last = text
	node := p.node
	p.mu.Unlock()
	switch {
	case !changed:
	case err != nil:
		p.t.log.Warn(message, "peer", p.id, "name", node.Name, "address", node.Peer, "cause", text)
	default:
		p.t.log.Info("peer connected", "peer", p.id, "name", node.Name, "address", node.Peer)
	}
}

// reportLost counts messages that were not sent as dropped, and returns the requests
// among them to the Handler.
func (p *peer) reportLost(msgs []wire.Message) {
	p.counters.dropped.Add(uint64(len(msgs)))
	var requests []wire.Message
	for _, m := range msgs {
		if m.Request != nil {
			requests = append(requests, m)
		}
	}
	if len(requests) > 0 {
		p.t.opts.Handler.Lost(p.id, requests)
	}
}

func (p *peer) status() PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	var connectedAt time.Time
	if p.out != nil {
		connectedAt = p.out.madeAt
	}
	return PeerStatus{
		Node: p.node, Via: p.viaLocked(), Connected: p.connected.Load(), Heard: p.in.open(),
		Problem: cmp.Or(p.problems.out, p.problems.in), RefusedAt: p.problems.refusedAt,
		ConnectedAt: connectedAt, Queued: p.queue.len(), Counters: p.counters.snapshot(),
		RefusedAsCopy: p.problems.asCopy, Downtime: p.downtime, Stalls: int(p.stalls.Load()),
	}
}

// nameOf returns a node's display name: its name, or else its ID.
func nameOf(node wire.Node) string { return kv.NodeName(node.ID, node.Name) }

// nameOfID returns the display name of a node known only by ID.
func nameOfID(id kv.NodeID) string { return kv.NodeName(id, "") }

func (t *Transport) name() string { return nameOf(t.opts.Self) }

func (p *peer) name() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return nameOf(p.node)
}
