package transport

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// Options describe a node and its peers.
type Options struct {
	Cluster kv.ClusterID
	// Origin says how this cluster was created. Nodes of other clusters show it in
	// their logs when they are rejected. It may be empty.
	Origin string
	// Founding, if not nil, supplies wire.Hello.Founding.
	Founding func() string
	// Self describes this node in the handshake. Its ID must not be 0.
	Self wire.Node
	// Zone is this node's zone, or "".
	Zone string
	// Peers are the nodes to connect to, with their ID and Peer address. Self may be
	// among them and is ignored.
	Peers []wire.Node
	// Listen is the address to bind (package netaddr). It may differ from Self.Peer, the
	// address that other nodes dial.
	Listen string
	// Listener, unless nil, is bound to Listen already. Close closes it.
	Listener net.Listener
	// ReusePort binds Listen with SO_REUSEPORT.
	ReusePort bool
	// Source, if valid, is the local address of connections to other nodes.
	Source netip.Addr
	// Plain lists addresses, to listen on or to dial, at which TLS is optional.
	Plain string
	// Formats are the data formats that this version of the software can read.
	Formats wire.Formats
	Handler Handler
	// Started, if set, is given the transport before any method of the Handler is
	// called.
	Started func(*Transport)
	Answers
	// TLS, if not nil, encrypts all connections, and both sides need a certificate.
	TLS    *certs.Peers
	Logger *slog.Logger
	// A field of Limits or Timing that is 0 gets its default.
	Limits Limits
	Timing Timing

	// Dial, unless nil, replaces TCP for connections to other nodes.
	Dial Dialer
	// network is TCP, except in tests.
	network network
}

// Answers holds the callbacks that serve any node, peer or not.
type Answers struct {
	// Join answers a node that wants to join the cluster; nil refuses all.
	Join func(ctx context.Context, hello *wire.Hello) (*Joined, error)
	// Heard, if not nil, gets the hello of each handshake for peers before it is checked.
	Heard func(*wire.Hello)
	// Report, if not nil, returns the answer to AskForReport.
	Report func() ([]byte, error)
	// Takeover, if not nil, answers AskAboutTakeover. With it, a transport needs neither an ID nor
	// a Handler, and then refuses everything else.
	Takeover func(question []byte) ([]byte, error)
	// Authorize, if not nil, vets each hello received over TLS, before any other
	// callback. An error refuses the other side.
	Authorize func(context.Context, *wire.Hello, certs.PeerCert) error
}

// Limits bound the memory and connections that a node uses for its peers.
type Limits struct {
	// FrameBytesMax is the largest frame that is sent or accepted, and so the largest
	// message and the largest pair of a snapshot. Default 80 MiB: an event has two values.
	FrameBytesMax int
	// BatchBytes is the size at which a frame of messages is full: no further message
	// is added. Default 512 KiB.
	BatchBytes int
	// QueueBytesMax and QueueMessagesMax bound the queue of one peer. The sender may be
	// writing as much again, and long range responses may take twice as much besides.
	// Bytes are counted by wire.Message.SizeHint. Default 64 MiB, 65536 messages.
	QueueBytesMax    int
	QueueMessagesMax int
	// ChunkBytes is the size of a snapshot's frames. Default 256 KiB.
	ChunkBytes int
	// SnapshotsMax is the maximum number of snapshots received at the same time.
	// Further ones are rejected. Default 4.
	SnapshotsMax int
	// InboundMax is the maximum number of open connections from other nodes. Default
	// 256.
	InboundMax int
	// RelaysMax is how many of the inbound connections this node may relay to another
	// node. A detour between two nodes takes two, one for each direction. Default 64.
	RelaysMax int
}

// Timing holds timeouts and retry intervals.
type Timing struct {
	// Each end of a connection sends an empty frame after a whole period of Idle without a write.
	// So it is silent for twice that at most. Default 500 ms.
	Idle time.Duration
	// Dead is how long a peer may send nothing, or read nothing, before its connection
	// is closed. Default 3 s.
	Dead time.Duration
	// Handshake is the timeout of dialling, and again of the handshake. Default 3 s.
	Handshake time.Duration
	// RetryMin and RetryMax bound the exponential backoff between attempts to reach a
	// peer. Default 50 ms, 1 s.
	RetryMin time.Duration
	RetryMax time.Duration
	// DirectDial is the timeout of dialling a peer while a detour could be used
	// instead. It is also how long the peer may take to confirm that it has received
	// all that was sent on a detour. DirectRetry is the pause between two attempts to
	// replace a detour by a direct connection. Default 1 s, 2 s.
	DirectDial  time.Duration
	DirectRetry time.Duration
	// StableAfter is how long a direct connection has to last to be counted as stable;
	// see breaksMax. Default 30 s.
	StableAfter time.Duration
	// SnapshotStall is how long a live receiver may take to read a snapshot frame. After
	// the last frame it has this long, plus one second per installBytesMin, to respond.
	// Default 2 min.
	SnapshotStall time.Duration
}

// Pair is a key and its value in a snapshot.
type Pair struct {
	Key, Value []byte
}

// Handler receives the messages and snapshots of peers. Its methods may be called
// concurrently. They must not call Close.
type Handler interface {
	// Hello is called in each handshake, whichever side dialled, before anything else
	// is read from the peer. If it returns an error, the peer is rejected with its
	// text. Hello may call SetPeers to add the peer.
	Hello(hello *wire.Hello) error

	// Recovered supplies wire.Hello.Recovered for a peer.
	Recovered(without kv.NodeID) string

	// Receive gets messages in the order sent, in one call at a time for each connection.
	// It must not block for long: nothing more is read there meanwhile, which closes the
	// connection after Timing.Dead. The Handler owns the messages and the bytes that they alias.
	Receive(from kv.NodeID, msgs []wire.Message)

	// Lost reports requests that were not sent and never will be, so that they can be
	// answered with an error at once.
	Lost(to kv.NodeID, requests []wire.Message)

	// Unreachable reports that the connection to a peer broke or can't be made:
	// messages that were sent may be lost. It is called once until the peer is reached
	// again.
	Unreachable(to kv.NodeID)

	// Removed reports that a peer has rejected this node with ErrRemoved.
	Removed()

	// Snapshot receives a snapshot. It returns nil if it has stored all pairs, and
	// otherwise an error. The sender gets the result. The pairs can be ranged over
	// once, in the order sent. An error among them is the last element and means that
	// the snapshot is incomplete. The bytes of a pair are valid until the next one.
	Snapshot(from kv.NodeID, header wire.SnapshotHeader, pairs iter.Seq2[Pair, error]) error
}

// TimingFor returns the timeouts that depend on a node's timers: those of round trips. Dead does
// not, since empty frames arrive as often at any distance.
func TimingFor(t *timing.Timers) Timing {
	more := max(t.Election()-timing.ElectionDefault, 0)
	return Timing{Handshake: 3*time.Second + more, DirectDial: time.Second + more/2}
}

func (o Options) withDefaults() Options {
	setDefault(&o.Limits.FrameBytesMax, 2*kv.ValueBytesMax+16<<20)
	setDefault(&o.Limits.BatchBytes, 512<<10)
	setDefault(&o.Limits.QueueBytesMax, 64<<20)
	setDefault(&o.Limits.QueueMessagesMax, 1<<16)
	setDefault(&o.Limits.ChunkBytes, 256<<10)
	setDefault(&o.Limits.SnapshotsMax, 4)
	setDefault(&o.Limits.InboundMax, 256)
	setDefault(&o.Limits.RelaysMax, 64)
	setDefault(&o.Timing.Idle, 500*time.Millisecond)
	setDefault(&o.Timing.Dead, 3*time.Second)
	setDefault(&o.Timing.Handshake, TimingFor(nil).Handshake)
	setDefault(&o.Timing.RetryMin, 50*time.Millisecond)
	setDefault(&o.Timing.RetryMax, time.Second)
	setDefault(&o.Timing.DirectDial, TimingFor(nil).DirectDial)
	setDefault(&o.Timing.DirectRetry, 2*time.Second)
	setDefault(&o.Timing.StableAfter, 30*time.Second)
	setDefault(&o.Timing.SnapshotStall, 2*time.Minute)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.network == nil {
		o.network = tcp{reusePort: o.ReusePort, source: o.Source, dialer: o.Dial}
	}
	return o
}

func setDefault[T int | time.Duration](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}

func (o *Options) validate() error {
	l, t := o.Limits, o.Timing
	smallest := min(l.FrameBytesMax, l.BatchBytes, l.QueueBytesMax, l.QueueMessagesMax,
		l.ChunkBytes, l.SnapshotsMax, l.InboundMax, l.RelaysMax)
	switch {
	case o.Self.ID == 0 && o.Handler != nil:
		return kv.Invalid("node id is 0, it must be at least 1")
	case o.Handler == nil && o.Takeover == nil:
		return kv.Invalid("transport has no handler")
	case smallest < 1:
		return kv.Invalid("a transport limit is %d, each must be at least 1", smallest)
	case min(t.Idle, t.Handshake, t.RetryMin, t.DirectDial, t.DirectRetry, t.StableAfter) <= 0 ||
		t.SnapshotStall <= 0 || t.RetryMax < t.RetryMin:
		return kv.Invalid("transport timing %+v must be positive and in order", t)
	case t.Dead < 3*t.Idle:
		return kv.Invalid("dead time %v must be at least three times the idle time %v",
			t.Dead, t.Idle)
	}
	return nil
}
