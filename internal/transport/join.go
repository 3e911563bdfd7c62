package transport

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// A node without a cluster sends a hello ForJoin to any member, and gets a frameJoined
// or a frameRefusal. Then the connection ends.

// Joined is a member's answer to a node that may join its cluster.
type Joined struct {
	Cluster kv.ClusterID `json:"cluster,string"`
	Node    kv.NodeID    `json:"node,string"`
	// Map is the cluster's map, encoded by package placement.
	Map json.RawMessage `json:"map"`
	// Founding says that the node is a founder that has never had a vote, as far as the member
	// knows.
	Founding bool `json:"founding,omitempty"`
	// New says that the node got its ID by this request, so it has had no other directory.
	New bool `json:"new,omitempty"`
}

// joinTimeout is the timeout for a member's answer. The new node retries.
const joinTimeout = 2 * time.Second

// ErrJoinRefused means that a member has refused the node, and that retries are of no
// use.
var ErrJoinRefused = errors.New("the cluster refuses this node")

// atClientPort is an ErrJoinRefused from a client port.
type atClientPort struct{}

func (atClientPort) Error() string {
	return "a client port answers there: give the peer port of a member (2380 by default)"
}

func (atClientPort) Is(target error) bool { return target == ErrJoinRefused }

// AskToJoin asks the member at an address whether opts.Self may join its cluster. It
// needs only Self and TLS of opts. For unnamed, see wire.Hello.
func AskToJoin(
	ctx context.Context, opts Options, address string, unnamed bool,
) (joined *Joined, err error) {
	hello := wire.Hello{Purpose: wire.ForJoin, Unnamed: unnamed}
	err = askOnce(ctx, opts, address, hello, func(t *Transport, c *conn) (err error) {
		joined, err = t.readJoined(c)
		return err
	})
	return joined, err
}

// AskForCluster returns the hello of the node at an address, which has its cluster, and changes
// nothing there. It needs only Self and TLS of opts. Nodes of earlier versions refuse it.
func AskForCluster(ctx context.Context, opts Options, address string) (wire.Hello, error) {
	var answer wire.Hello
	hello := wire.Hello{Purpose: wire.ForCluster}
	err := askOnce(ctx, opts, address, hello, func(t *Transport, c *conn) (err error) {
		answer, err = t.readHello(c)
		return err
	})
	return answer, err
}

// AskForMap returns Answers.Map of the node at an address, if that is of opts.Cluster. Nodes of
// earlier versions tell none.
func AskForMap(ctx context.Context, opts Options, address string) (data []byte, err error) {
	hello := wire.Hello{Purpose: wire.ForCluster}
	err = askOnce(ctx, opts, address, hello, func(t *Transport, c *conn) error {
		if _, err := t.readHello(c); err != nil {
			return err
		}
		kind, payload, err := c.read()
		if err == nil && kind != frameMap {
			return errUnexpectedFrame(kind)
		}
		data = payload
		return err
	})
	return data, err
}

// askOnce sends a hello to a node that need not be a peer, and has read take the answer.
func askOnce(
	ctx context.Context, opts Options, address string, hello wire.Hello,
	read func(*Transport, *conn) error,
) error {
	opts = opts.withDefaults()
	ctx, cancel := context.WithTimeout(ctx, opts.Timing.Handshake+joinTimeout)
	defer cancel()
	raw, err := opts.network.dial(ctx, address)
	if err != nil {
		return withoutAddresses(err)
	}
	c := newConn(raw, &opts)
	defer c.close()
	defer context.AfterFunc(ctx, c.close)()
	t := &Transport{opts: opts, log: opts.Logger}
	if opts.TLS != nil {
		secure := func(raw net.Conn) *tls.Conn { return opts.TLS.Client(raw, address) }
		if err := c.startTLS(secure); err != nil {
			return c.failBecause(err)
		}
	}
	if err := c.write(t.helloFrame(hello)); err != nil {
		return err
	}
	return read(t, c)
}

func (t *Transport) readJoined(c *conn) (*Joined, error) {
	if c.firstBytes() == responsePrefix {
		return nil, atClientPort{}
	}
	kind, payload, err := readFrame(c.in, t.opts.Limits.FrameBytesMax)
	switch {
	case err != nil:
		return nil, c.failBecause(err)
	case kind == frameRefusal:
		return nil, fmt.Errorf("%w: %s", ErrJoinRefused, refusedByPeer(payload))
	case kind != frameJoined:
		return nil, errUnexpectedFrame(kind)
	}
	joined := new(Joined)
	if err := json.Unmarshal(payload, joined); err != nil {
		return nil, fmt.Errorf("the answer can't be read: %w", err)
	}
	return joined, nil
}

// serveJoin answers a node that wants to join.
func (t *Transport) serveJoin(c *conn, hello *wire.Hello) error {
	if t.opts.Join == nil {
		return refuse("%s lets nobody join", t.name())
	}
	ctx, cancel := context.WithTimeout(t.ctx, joinTimeout)
	defer cancel()
	joined, err := t.opts.Join(ctx, hello)
	if err != nil {
		return refuse("%v", err)
	}
	payload, err := json.Marshal(joined)
	if err != nil {
		return refuse("%v", err)
	}
	if err := c.write(newFrame(frameJoined, string(payload))); err != nil {
		return err
	}
	return errJoinServed
}

// errJoinServed ends the connection after a new node has got its answer.
var errJoinServed = errors.New("it was told how to join")

// tellCluster answers a hello ForCluster, to a node of this cluster also with the map. It always
// returns an error, which ends the connection.
func (t *Transport) tellCluster(c *conn, hello *wire.Hello) error {
	if err := c.write(t.helloFrame(wire.Hello{Purpose: wire.ForCluster})); err != nil {
		return err
	}
	if hello.Cluster == t.opts.Cluster && t.opts.Map != nil {
		answer, err := t.opts.Map()
		if err == nil {
			err = c.write(newFrame(frameMap, string(answer)))
		}
		if err != nil {
			return err
		}
	}
	return errors.New("it was told the cluster")
}
