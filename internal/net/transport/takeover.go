package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"syscall"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// A process that takes over etcd's data sends a hello ForTakeover. After the other side's
// frameAgreed it sends its question in a frameTakeover, and gets the answer in another.

// AskAboutTakeover returns what Answers.Takeover at an address makes of a short question. It needs
// only Self and TLS of opts.
func AskAboutTakeover(
	ctx context.Context, opts Options, address string, question []byte,
) (answer []byte, err error) {
	hello := wire.Hello{Purpose: wire.ForTakeover}
	err = askOnce(ctx, opts, address, hello, func(_ *Transport, c *conn) error {
		if c.firstBytes() == responsePrefix {
			return errHTTPAnswer
		}
		if err := c.readAgreed(); err != nil {
			return err
		}
		if err := c.write(newFrame(frameTakeover, question)); err != nil {
			return err
		}
		answer, err = c.readTakeover(c.frameMax)
		return err
	})
	return answer, explainEtcd(ctx, opts, address, err)
}

func (c *conn) readTakeover(bytesMax int) ([]byte, error) {
	switch kind, payload, err := readFrame(c.in, bytesMax); {
	case err != nil:
		return nil, c.failBecause(err)
	case kind == frameRefusal:
		return nil, refusedByPeer(payload)
	case kind != frameTakeover:
		return nil, errUnexpectedFrame(kind)
	default:
		return payload, nil
	}
}

// serveTakeover answers one question. It always returns an error, which ends the connection.
func (t *Transport) serveTakeover(c *conn) error {
	if t.opts.Takeover == nil {
		return refuse("%s takes no data over", t.name())
	}
	if err := c.sendAgreed(); err != nil {
		return err
	}
	question, err := c.readTakeover(helloBytesMax)
	if err != nil {
		return err
	}
	answer, err := t.opts.Takeover(question)
	if err != nil {
		return refuse("%v", err)
	}
	return errors.Join(errors.New("it was answered"), c.write(newFrame(frameTakeover, answer)))
}

// ErrEtcdPeer means that the other side is a member of an etcd cluster.
var ErrEtcdPeer = errors.New("it runs etcd, which can't share a cluster with Miruvor: switch all " +
	"members, or give a snapshot to miruvor restore")

// takingOver is the refusal of a transport without a Handler. The other side matches on it.
const takingOver = "it is taking over the data of etcd"

// HasEtcdData reports whether a question has failed because the other side has data of etcd.
func HasEtcdData(err error) bool {
	r, refused := errors.AsType[*refusal](err)
	return refused && r.text == takingOver || errors.Is(err, ErrEtcdPeer)
}

// etcdProbe is the request with which etcd's members check each other. No client port has the path.
const etcdProbe = "GET /raft/probing HTTP/1.0\r\n\r\n"

// explainEtcd returns ErrEtcdPeer if that is why a question has failed with err, and else err. etcd
// answers a hello with an HTTP error or not at all, depending on the bytes in it.
func explainEtcd(ctx context.Context, opts Options, address string, err error) error {
	_, isPlain := errors.AsType[tls.RecordHeaderError](err)
	if !isPlain && !errors.Is(err, errHTTPAnswer) && !errors.Is(err, errSilence) &&
		!errors.Is(err, errClosedByPeer) && !errors.Is(err, syscall.ECONNRESET) {
		return err
	}
	// The probe has no secret, and with the same flags as this node etcd may run without TLS.
	plain := opts
	plain.TLS = nil
	if runsEtcd(ctx, opts, address) || opts.TLS != nil && runsEtcd(ctx, plain, address) {
		return ErrEtcdPeer
	}
	return err
}

func runsEtcd(ctx context.Context, opts Options, address string) bool {
	probed := dialOnce(ctx, opts, address, func(_ *Transport, c *conn) error {
		if err := c.write([]byte(etcdProbe)); err != nil {
			return err
		}
		response, err := http.ReadResponse(c.in, nil)
		if err == nil && response.StatusCode == http.StatusOK {
			return ErrEtcdPeer
		}
		return err
	})
	return errors.Is(probed, ErrEtcdPeer)
}

// isEtcdPeer reports whether the HTTP request that has begun to arrive is for etcd's Raft.
func (c *conn) isEtcdPeer() bool {
	request, _ := c.in.Peek(c.in.Buffered()) // no error for what is buffered
	_, path, _ := bytes.Cut(request, []byte(" "))
	return bytes.HasPrefix(path, []byte("/raft")) && string(request) != etcdProbe
}
