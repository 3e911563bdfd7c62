package transport

import (
	"context"
	"log/slog"
	"net"
	"sync"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Transport connects a node with its peers. All methods are safe for
// concurrent use.
type Transport struct {
	opts      Options
	log       *slog.Logger
	listeners []listener
	// inboundTokens and snapshotTokens are semaphores for inbound connections and
	// incoming snapshots.
	inboundTokens, snapshotTokens chan struct{}
	pending                       pendingHandshakes
	relays                        relays

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	// running counts goroutines and calls of SendSnapshot.
	running sync.WaitGroup

	mu      sync.Mutex
	closing bool
	peers   map[kv.NodeID]*peer
	conns   map[*conn]struct{}
	// lastWarnings deduplicates warnings about rejected non-peers, by address and node ID.
	lastWarnings map[string]string
}

// Listen binds the node's peer address and starts to dial the peers. It returns
// kv.ErrInvalid for a bad option, and an error that names the address if it can't be
// bound.
func Listen(opts Options) (*Transport, error) {
	opts = opts.withDefaults()
	if err := opts.validate(); err != nil {
		return nil, err
	}
	listeners, err := opts.listenAll()
	if err != nil {
		return nil, err
	}
	t := &Transport{
		opts: opts, log: opts.Logger, listeners: listeners,
		inboundTokens:  make(chan struct{}, opts.Limits.InboundMax),
		snapshotTokens: make(chan struct{}, opts.Limits.SnapshotsMax),
		relays:         relays{tokens: make(chan struct{}, opts.Limits.RelaysMax)},
		peers:          make(map[kv.NodeID]*peer),
		conns:          make(map[*conn]struct{}),
		lastWarnings:   make(map[string]string),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	if opts.Started != nil {
		opts.Started(t)
	}
	t.SetPeers(opts.Peers)
	for _, l := range listeners {
		t.running.Go(func() { t.accept(l) })
	}
	return t, nil
}

// Addr returns the first bound address.
func (t *Transport) Addr() net.Addr { return t.listeners[0].Addr() }

// SetPeers replaces the set of peers. It dials new peers, disconnects removed ones and
// rejects them from then on, and dials a peer whose address has changed at its new
// address. If a peer advertises another address, both are tried.
func (t *Transport) SetPeers(nodes []wire.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closing {
		return
	}
	wanted := make(map[kv.NodeID]bool)
	for _, node := range nodes {
		if node.ID == t.opts.Self.ID {
			continue
		}
		wanted[node.ID] = true
		if p := t.peers[node.ID]; p != nil {
			p.setNode(node)
		} else {
			t.peers[node.ID] = t.startPeer(node)
		}
	}
	for id, p := range t.peers {
		if !wanted[id] {
			delete(t.peers, id)
			p.stop()
		}
	}
}

// Send adds messages to the queue of a node and returns at once. If a message does not
// fit in the queue, Send drops it and all that follow it: dropped is their number. All
// are dropped if the node can't be reached or is not a peer. A long range response that
// does not fit becomes its Refusal. The caller may reuse the slice msgs, but must not
// modify the messages.
func (t *Transport) Send(to kv.NodeID, msgs ...wire.Message) (dropped int) {
	p := t.peer(to)
	if p == nil {
		return len(msgs)
	}
	dropped = len(msgs) - p.put(msgs)
	p.counters.dropped.Add(uint64(dropped))
	return dropped
}

// Close closes all connections, also those of SendSnapshot, and waits until all
// goroutines and calls of the Handler have ended. No method of the Handler is called
// afterwards. Close may be called more than once.
func (t *Transport) Close() error {
	defer t.running.Wait()
	if !t.beginClose() {
		return nil
	}
	t.cancel()
	return closeAll(t.listeners)
}

// beginClose closes all connections and prevents new ones. It reports whether this is
// the first call.
func (t *Transport) beginClose() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := !t.closing
	t.closing = true
	for c := range t.conns {
		c.close()
	}
	return first
}

// peer returns nil if the node is not a peer.
func (t *Transport) peer(id kv.NodeID) *peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peers[id]
}

// track registers a connection: Close closes it, and waits until release is called. It
// returns false if the transport is closing.
func (t *Transport) track(c *conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closing {
		return false
	}
	t.conns[c] = struct{}{}
	t.running.Add(1)
	return true
}

// release closes a connection that track registered.
func (t *Transport) release(c *conn) {
	c.close()
	t.mu.Lock()
	delete(t.conns, c)
	t.mu.Unlock()
	t.running.Done()
}
