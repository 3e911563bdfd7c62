package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The node that dials sends a frameHello, the other side answers with its own, and the
// dialer ends the handshake with a frameAgreed. Either side may send a frameRefusal
// instead. A hello is
//
//	magic "MRVR" | lowest version u16 | highest version u16 | wire.Hello
//
// The first eight bytes keep this form in all future versions. The connection uses the
// highest version that both sides know.
const (
	magic        = "MRVR"
	versionMin   = 1
	versionMax   = 1
	preludeBytes = len(magic) + 4

	// helloBytesMax bounds the frames of a handshake.
	helloBytesMax = 4 << 10
	// refusalBytesMax bounds the text of a refusal.
	refusalBytesMax = 1 << 10
)

// refusal is the error with which one side rejects the other.
type refusal struct {
	// byPeer is true if the peer rejected this node.
	byPeer bool
	text   string
}

func (r *refusal) Error() string {
	if r.byPeer {
		return "refused by the peer: " + r.text
	}
	return r.text
}

// ErrRemoved is the error of Handler.Hello for a node that has left the cluster
// permanently, or whose directory a recovery has declared lost. Its text is part of the
// protocol: the other side recognizes the refusal by it.
var ErrRemoved = errors.New("the node was removed from the cluster")

// errHTTPAnswer is the error for an HTTP response in the place of a hello.
var errHTTPAnswer = refuse("a client port answers at the address of the peer, or an etcd: " +
	"initial-cluster needs the peer ports (2380 by default) of Miruvor nodes")

// notMiruvor is the reason for refusing bytes that are not a hello.
const notMiruvor = "the other side does not speak the protocol of Miruvor nodes"

func refuse(format string, args ...any) error {
	return &refusal{text: fmt.Sprintf(format, args...)}
}

// wrongAddress is in the refusal of a node that is dialled by mistake. The dialer matches on it.
const wrongAddress = " at this address, but it is the one of "

// refusedByPeer returns the error for a frameRefusal. A wrong address does not count as a
// refusal: the peer was not reached, and may well accept this node elsewhere or on a
// detour.
func refusedByPeer(payload []byte) error {
	text := string(payload[:min(len(payload), refusalBytesMax)])
	if strings.Contains(text, wrongAddress) {
		return errors.New(text)
	}
	return &refusal{byPeer: true, text: text}
}

// exchangeHellos sends the hello of this node to a peer that it dialled, and checks the
// peer's answer.
func (t *Transport) exchangeHellos(c *conn, hello wire.Hello) error {
	defer c.failAfter(t.opts.Timing.Handshake)()
	hello.Recovered = t.opts.Handler.Recovered(hello.To)
	if err := c.write(t.helloFrame(hello)); err != nil {
		return err
	}
	answer, err := t.readHello(c)
	if err == nil && answer.Node.ID != hello.To {
		err = refuse("%s (%s) answers at the address of %s: compare initial-cluster on both",
			answer.Node.Name, nameOfID(answer.Node.ID), nameOfID(hello.To))
	}
	if err == nil {
		err = t.checkHello(c, &answer)
	}
	if err != nil {
		c.refuse(err)
		return err
	}
	c.peerZone = answer.Zone
	return nil
}

// sendAgreed ends a handshake on the dialer's side. A relay sends it when it starts to
// forward, and a receiver when it has read everything up to the end of a connection.
func (c *conn) sendAgreed() error { return c.write(newFrame(frameAgreed, "")) }

// acceptHandshake does the handshake with a node that dialled this one. With an error
// it returns the part of the hello that it has read.
func (t *Transport) acceptHandshake(c *conn) (wire.Hello, error) {
	defer c.failAfter(t.opts.Timing.Handshake)()
	if err := c.rejectClient(t.opts.Self.Client); err != nil {
		return wire.Hello{}, err
	}
	if err := t.acceptTLS(c); err != nil {
		c.refuse(err)
		return wire.Hello{}, err
	}
	hello, err := t.readHello(c)
	c.helloAt = time.Now()
	switch {
	case err != nil:
	case hello.Purpose == wire.ForTakeover:
		err = t.serveTakeover(c)
	case t.opts.Handler == nil:
		err = refuse(takingOver)
	case hello.Purpose == wire.ForJoin:
		err = t.serveJoin(c, &hello)
	case hello.Purpose == wire.ForCluster:
		return hello, t.serveClusterQuery(c, &hello)
	default:
		err = t.checkHello(c, &hello)
	}
	if err != nil {
		c.refuse(err)
		return hello, err
	}
	answer := wire.Hello{To: hello.Node.ID, Purpose: hello.Purpose, Onward: hello.Onward}
	answer.Recovered, answer.HeartbeatsApart = t.opts.Handler.Recovered(answer.To), true
	answer.Expands, answer.Zone = true, t.opts.Zone
	if err := c.write(t.helloFrame(answer)); err != nil {
		return hello, err
	}
	return hello, c.readAgreed()
}

func (c *conn) readAgreed() error {
	kind, payload, err := readFrame(c.in, helloBytesMax)
	switch {
	case err != nil:
		return c.failBecause(err)
	case kind == frameRefusal:
		return refusedByPeer(payload)
	case kind != frameAgreed:
		return errUnexpectedFrame(kind)
	}
	return nil
}

// failAfter fails the connection after d, unless stop is called before.
func (c *conn) failAfter(d time.Duration) (stop func()) {
	timer := time.AfterFunc(d, func() { c.fail(errSilence) })
	return func() { timer.Stop() }
}

// refuse sends err to the peer, if it is a refusal by this node.
func (c *conn) refuse(err error) {
	if r, ok := errors.AsType[*refusal](err); ok && !r.byPeer {
		text := r.text[:min(len(r.text), refusalBytesMax)]
		_ = c.write(newFrame(frameRefusal, text)) // the caller reports err itself
	}
}

// helloFrame completes a hello with the description of this node and returns it as a
// frame.
func (t *Transport) helloFrame(hello wire.Hello) []byte {
	hello.Cluster, hello.Origin = t.opts.Cluster, t.opts.Origin
	hello.Node, hello.Formats = t.opts.Self, t.opts.Formats
	if t.opts.Founding != nil {
		hello.Founding = t.opts.Founding()
	}
	frame := append(beginFrame(nil), magic...)
	frame = binary.LittleEndian.AppendUint16(frame, versionMin)
	frame = binary.LittleEndian.AppendUint16(frame, versionMax)
	frame = wire.AppendHello(frame, &hello)
	return sealFrame(frame, frameHello)
}

func (t *Transport) readHello(c *conn) (wire.Hello, error) {
	if c.firstBytes() == responsePrefix {
		return wire.Hello{}, errHTTPAnswer
	}
	kind, payload, err := readFrame(c.in, helloBytesMax)
	switch {
	case errors.Is(err, errFrame):
		return wire.Hello{}, refuse("%s: %v", notMiruvor, err)
	case err != nil:
		return wire.Hello{}, c.failBecause(err)
	case kind == frameRefusal:
		return wire.Hello{}, refusedByPeer(payload)
	case kind != frameHello || len(payload) < preludeBytes || string(payload[:4]) != magic:
		return wire.Hello{}, refuse(notMiruvor)
	}
	lowest := binary.LittleEndian.Uint16(payload[4:])
	highest := binary.LittleEndian.Uint16(payload[6:])
	if lowest > versionMax || highest < versionMin {
		return wire.Hello{}, refuse("protocol versions %d to %d, but %s speaks %d to %d: "+
			"upgrade the older node", lowest, highest, t.name(), versionMin, versionMax)
	}
	hello, err := wire.DecodeHello(payload[preludeBytes:])
	if err != nil {
		return wire.Hello{}, refuse("hello: %v", err)
	}
	return hello, t.authorize(c, &hello)
}

// clause returns text in parentheses, to be appended to a sentence, or "".
func clause(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// peerPurposes are the purposes of connections between members.
var peerPurposes = []wire.Purpose{
	wire.ForMessages, wire.ForSnapshot, wire.ForRelay, wire.ForHeartbeats,
}

// checkHello returns the reason for rejecting the sender of h, nil if it is accepted.
func (t *Transport) checkHello(c *conn, h *wire.Hello) error {
	if t.opts.Heard != nil {
		t.opts.Heard(h)
	}
	self, formats := &t.opts.Self, t.opts.Formats
	switch {
	case h.Cluster != t.opts.Cluster:
		return refuse("%s belongs to cluster %s%s, %s to cluster %s%s",
			nameOf(h.Node), h.Cluster, clause(h.Origin),
			t.name(), t.opts.Cluster, clause(t.opts.Origin))
	case h.Node.ID == self.ID && h.Node != *self: // or else this process has dialled itself
		return refuse("two nodes have the same id %d, %s at %s and %s at %s: stop one of them",
			uint64(self.ID), h.Node.Name, h.Node.Peer, self.Name, self.Peer)
	case h.To != self.ID:
		t.Suggest(h.Node.ID, h.Node.Peer) // if both have moved, it may not find this node
		return refuse("%s expected %s"+wrongAddress+"%s (%s): if this lasts, list the present "+
			"addresses of all nodes in initial-cluster", nameOf(h.Node), nameOfID(h.To),
			self.Name, nameOfID(self.ID))
	case !h.Formats.Overlaps(formats):
		return refuse("%s supports data formats %d to %d, %s formats %d to %d: "+
			"upgrade the older node", nameOf(h.Node), h.Formats.Min, h.Formats.Max, t.name(),
			formats.Min, formats.Max)
	case !slices.Contains(peerPurposes, h.Purpose):
		return refuse("connection purpose %d is not known to this version", h.Purpose)
	}
	if err := t.opts.Handler.Hello(h); err != nil {
		return refuse("%v", err)
	}
	p := t.awaitPeer(h.Node.ID)
	if p == nil {
		return refuse("%s (%s) is not in the list of members of %s",
			h.Node.Name, nameOfID(h.Node.ID), t.name())
	}
	return p.admit(c, h)
}

// awaitPeer waits briefly for a node to become a peer, and returns nil if it doesn't. A
// node that has just joined may dial before this one has heard of it.
func (t *Transport) awaitPeer(id kv.NodeID) *peer {
	const steps = 20
	for range steps {
		if p := t.peer(id); p != nil {
			return p
		}
		t.pause(t.opts.Timing.DirectDial / 2 / steps)
	}
	return nil
}
