package transport

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// counters are the atomic form of Counters.
type counters struct {
	framesSent, messagesSent, bytesSent             atomic.Uint64
	framesReceived, messagesReceived, bytesReceived atomic.Uint64
	dropped, malformed, connects                    atomic.Uint64
}

// Counters count the traffic between this node and a peer since the start of the
// process, snapshots included.
type Counters struct {
	FramesSent, MessagesSent, BytesSent             uint64
	FramesReceived, MessagesReceived, BytesReceived uint64
	// Dropped counts messages to the peer that were not sent.
	Dropped uint64
	// Malformed counts messages of the peer that could not be decoded.
	Malformed uint64
	// Connects counts successful connections to the peer.
	Connects uint64
}

func (c *counters) snapshot() Counters {
	return Counters{
		FramesSent:       c.framesSent.Load(),
		MessagesSent:     c.messagesSent.Load(),
		BytesSent:        c.bytesSent.Load(),
		FramesReceived:   c.framesReceived.Load(),
		MessagesReceived: c.messagesReceived.Load(),
		BytesReceived:    c.bytesReceived.Load(),
		Dropped:          c.dropped.Load(),
		Malformed:        c.malformed.Load(),
		Connects:         c.connects.Load(),
	}
}

// PeerStatus describes the connections between this node and a peer.
type PeerStatus struct {
	Node wire.Node
	// Connected is true if there is an outbound connection, Heard if there is an inbound one.
	Connected, Heard bool
	// ConnectedAt is when the connection to the peer was made.
	ConnectedAt time.Time
	// Downtime says when the last connection ended. It has no meaning while there is one.
	Downtime kv.Downtime
	// Via is the relay of the detour to the peer, 0 if there is a direct connection or
	// none.
	Via kv.NodeID
	// Problem is the last error: why the peer can't be reached, or only by a detour, or
	// which side rejected the other. It is cleared on recovery.
	Problem string
	// RefusedAt is when the peer started rejecting this node as a non-member, or zero.
	RefusedAt time.Time
	// RefusedAsCopy is true if the peer refused the last attempt because it is connected
	// to another process with this data directory or a copy of it.
	RefusedAsCopy bool
	// Stalls counts the last TLS handshakes that have timed out, while short packets passed.
	Stalls int
	// Queued is the number of messages in the queue.
	Queued   int
	Counters Counters
}

// Peers returns the status of all peers, ordered by ID.
func (t *Transport) Peers() []PeerStatus {
	t.mu.Lock()
	out := make([]PeerStatus, 0, len(t.peers))
	for _, p := range t.peers {
		out = append(out, p.status())
	}
	t.mu.Unlock()
	slices.SortFunc(out, func(a, b PeerStatus) int { return cmp.Compare(a.Node.ID, b.Node.ID) })
	return out
}

// relays counts the detours that this node relays.
type relays struct {
	tokens chan struct{} // one for each relayed connection
	bytes  atomic.Uint64
}

// Relays returns the number of connections that this node relays now, or is about to,
// and the number of bytes relayed since the start of the process.
func (t *Transport) Relays() (open int, bytes uint64) {
	return len(t.relays.tokens), t.relays.bytes.Load()
}

// Connected reports whether there is a connection to a node.
func (t *Transport) Connected(to kv.NodeID) bool {
	p := t.peer(to)
	return p != nil && p.connected.Load()
}

// Via returns the relay of the detour to a node, 0 if there is no detour.
func (t *Transport) Via(to kv.NodeID) kv.NodeID {
	if p := t.peer(to); p != nil {
		return p.via()
	}
	return 0
}

// Packets counts the packets with data that a connection has sent, and those that were lost.
type Packets struct {
	Sent, Lost int64
	// Queued is true if they now wait for a saturated link.
	Queued bool
}

// Packets returns those of the connection to a node, none if they are unknown.
func (t *Transport) Packets(to kv.NodeID) Packets {
	p := t.peer(to)
	if p == nil {
		return Packets{}
	}
	p.mu.Lock()
	out := p.out
	p.mu.Unlock()
	if out == nil {
		return Packets{}
	}
	return countPackets(out.socket)
}
