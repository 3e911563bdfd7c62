package transport

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A node without a cluster sends a hello ForJoin to any member, and gets a frameJoined
// or a frameRefusal. Then the connection ends.

// Joined is a member's answer to a node that may join its cluster.
type Joined struct {
	Cluster kv.ClusterID `json:"cluster,string"`
	Node    kv.NodeID    `json:"node,string"`
	// Map is the cluster's map, encoded by package placement.
	Map json.RawMessage `json:"map"`
	// Founding is wire.Hello.Founding.
	Founding []byte `json:"founded,omitempty"`
	// New is true if this request assigned the node's ID, so it can't have had an earlier
	// data directory.
	New bool `json:"new,omitempty"`
}

// joinTimeout is the timeout for a member's answer. The new node retries.
func (t *Timing) joinTimeout() time.Duration { return t.Handshake * 2 / 3 }

// ErrJoinRefused means that a member has refused the node permanently.
var ErrJoinRefused = errors.New("the cluster refuses this node")

// atClientPort is an ErrJoinRefused from a client port.
type atClientPort struct{}

func (atClientPort) Error() string {
	return "a client port answers there: give the peer port of a member (2380 by default)"
}

func (atClientPort) Is(target error) bool { return target == ErrJoinRefused }

// AskToJoin asks the member at an address whether opts.Self may join its cluster. It
// needs only Self and TLS of opts. With an ID in Self, it asks only to be that member. For unnamed,
// see wire.Hello.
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

// AskForCluster returns the hello of the node at an address, which identifies its
// cluster. It has no side effects. It needs only Self and TLS of opts.
func AskForCluster(ctx context.Context, opts Options, address string) (wire.Hello, error) {
	var answer wire.Hello
	hello := wire.Hello{Purpose: wire.ForCluster}
	err := askOnce(ctx, opts, address, hello, func(t *Transport, c *conn) (err error) {
		answer, err = t.readHello(c)
		return err
	})
	return answer, err
}

// AskForReport is like AskForCluster, but also returns that node's Answers.Report. A node
// sends it only if the request names its cluster, so a node outside opts.Cluster is asked
// twice.
func AskForReport(
	ctx context.Context, opts Options, address string,
) (answer wire.Hello, report []byte, err error) {
	read := func(t *Transport, c *conn) (err error) {
		if answer, err = t.readHello(c); err != nil || answer.Cluster != opts.Cluster {
			return err
		}
		var kind frameKind
		if kind, report, err = c.read(); err == nil && kind != frameReport {
			return errUnexpectedFrame(kind)
		}
		return err
	}
	for range 2 {
		err = askOnce(ctx, opts, address, wire.Hello{Purpose: wire.ForCluster}, read)
		if err != nil || report != nil {
			return answer, report, explainEtcd(ctx, opts, address, err)
		}
		opts.Cluster = answer.Cluster
	}
	return answer, nil, errors.New("nodes of several clusters answer there")
}

// askOnce sends a hello to a node that need not be a peer, and calls read for the response.
func askOnce(
	ctx context.Context, opts Options, address string, hello wire.Hello,
	read func(*Transport, *conn) error,
) error {
	return dialOnce(ctx, opts, address, func(t *Transport, c *conn) error {
		if err := c.write(t.helloFrame(hello)); err != nil {
			return err
		}
		return read(t, c)
	})
}

// dialOnce connects to an address for one short exchange.
func dialOnce(
	ctx context.Context, opts Options, address string, exchange func(*Transport, *conn) error,
) error {
	opts = opts.withDefaults()
	opts.Timing.Dead = max(opts.Timing.Dead, opts.Timing.joinTimeout()*5/4) // no empty frames come
	ctx, cancel := context.WithTimeout(ctx, opts.Timing.Handshake+opts.Timing.joinTimeout())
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
		secure := func(raw net.Conn) *tls.Conn { return opts.TLS.Client(raw, serverName(address)) }
		if err := c.startTLS(secure); err != nil && opts.mayBePlain(address) {
			opts.TLS = nil
			return dialOnce(ctx, opts, address, exchange)
		} else if err != nil {
			return c.failBecause(err)
		}
	}
	return exchange(t, c)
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
	ctx, cancel := context.WithTimeout(t.ctx, t.opts.Timing.joinTimeout())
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

// serveClusterQuery answers a ForCluster hello, adding a report if the sender belongs to this
// cluster. It always returns an error, which ends the connection.
func (t *Transport) serveClusterQuery(c *conn, hello *wire.Hello) error {
	if err := c.write(t.helloFrame(wire.Hello{Purpose: wire.ForCluster})); err != nil {
		return err
	}
	if hello.Cluster == t.opts.Cluster && t.opts.Report != nil {
		answer, err := t.opts.Report()
		if err == nil {
			err = c.write(newFrame(frameReport, string(answer)))
		}
		if err != nil {
			return err
		}
	}
	return errors.New("it was told the cluster")
}
