package transport

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// SendSnapshot streams a snapshot to a node, on a separate connection, as fast as the
// receiver reads it. It blocks until the receiver has confirmed that it stored
// everything, and then returns nil. Otherwise it returns the receiver's error, an error
// from among the pairs, or the cause of ctx. It also fails if the node is no longer a
// peer, or makes no progress (Timing.SnapshotStall). It does not use pairs afterwards.
// Close makes it fail, but can't interrupt pairs.
func (t *Transport) SendSnapshot(
	ctx context.Context, to kv.NodeID, header wire.SnapshotHeader, pairs iter.Seq2[Pair, error],
) error {
	p := t.peer(to)
	if p == nil {
		return fmt.Errorf("snapshot of %s: %s is not a peer", header.Shard, nameOfID(to))
	}
	err := t.sendSnapshot(ctx, p, header, pairs)
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return fmt.Errorf("snapshot of %s to %s: %w", header.Shard, p.name(), err)
	}
	return nil
}

func (t *Transport) sendSnapshot(
	ctx context.Context, p *peer, header wire.SnapshotHeader, pairs iter.Seq2[Pair, error],
) error {
	c, err := t.connect(ctx, p, wire.ForSnapshot)
	if err != nil {
		return err
	}
	defer t.release(c)
	defer context.AfterFunc(ctx, c.close)()
	defer context.AfterFunc(p.ctx, c.close)()
	var running sync.WaitGroup
	defer running.Wait()
	defer c.close()
	s := &snapshotSender{
		conn: c, limits: t.opts.Limits, compressor: t.newCompressor(c), result: make(chan error, 1),
	}
	running.Go(c.keepAlive)
	running.Go(func() { s.result <- c.readResult() })
	err = s.send(header, pairs)
	p.recordSnapshot(c, err)
	return err
}

// snapshotSender writes one snapshot.
type snapshotSender struct {
	conn       *conn
	limits     Limits
	compressor *compressor
	tally      tally
	chunk      []byte
	// result gets the receiver's answer, or the error of the connection.
	result chan error
}

// errResult stops a snapshot because the receiver answered before the end.
var errResult = errors.New("the receiver has answered")

func (s *snapshotSender) send(header wire.SnapshotHeader, pairs iter.Seq2[Pair, error]) error {
	frame := wire.AppendSnapshotHeader(beginFrame(nil), &header)
	if err := s.write(sealFrame(frame, frameSnapshotHeader)); err != nil {
		return <-s.result
	}
	switch err := s.sendPairs(pairs); {
	case err == nil:
	case errors.Is(err, errResult) || !s.conn.alive():
		if err := <-s.result; err != nil {
			return err
		}
		return errors.New("the receiver confirmed the snapshot before its end")
	default:
		text := err.Error()
		_ = s.write(newFrame(frameSnapshotAbort, text[:min(len(text), refusalBytesMax)]))
		return err
	}
	install := time.Duration(s.tally.bytes/installBytesMin) * time.Second
	defer s.failAfter(s.conn.timing.SnapshotStall + install)()
	return <-s.result
}

// installBytesMin is the lowest install throughput expected of a receiver, in bytes per second.
const installBytesMin = 1 << 20

var errStalled = errors.New("the receiver makes no progress; its disk may hang")

// write sends a frame. The connection has no deadline for writes, because its empty
// frames are not read while the receiver installs the snapshot.
func (s *snapshotSender) write(frame []byte) error {
	defer s.failAfter(s.conn.timing.SnapshotStall)()
	return s.conn.write(frame)
}

// failAfter ends the snapshot after d, unless stop is called before.
func (s *snapshotSender) failAfter(d time.Duration) (stop func() bool) {
	return time.AfterFunc(d, func() { s.conn.fail(errStalled) }).Stop
}

// sendPairs writes all pairs and the frameSnapshotEnd.
func (s *snapshotSender) sendPairs(pairs iter.Seq2[Pair, error]) error {
	s.chunk = beginFrame(s.chunk)
	for pair, err := range pairs {
		if err != nil {
			return err
		}
		if err := s.add(pair); err != nil {
			return err
		}
	}
	if err := s.flush(); err != nil {
		return err
	}
	return s.write(s.tally.frame())
}

func (s *snapshotSender) add(p Pair) error {
	size := len(p.Key) + len(p.Value) + pairOverheadBytes
	if size > s.limits.FrameBytesMax {
		return fmt.Errorf("a pair of %d bytes is over the limit of %d",
			size, s.limits.FrameBytesMax)
	}
	if len(s.chunk)+size > s.limits.ChunkBytes {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.chunk = appendPair(s.chunk, p)
	s.tally.add(p)
	return nil
}

// flush writes the chunk. It returns errResult if the receiver has answered already.
func (s *snapshotSender) flush() error {
	if len(s.result) > 0 {
		return errResult
	}
	if len(s.chunk) > frameHeaderBytes {
		frame, kind := s.chunk, frameSnapshotChunk
		if shrunk, ok := s.compressor.shrink(frame, frameHeaderBytes); ok {
			frame, kind = shrunk, frameCompressedChunk
		}
		if err := s.write(sealFrame(frame, kind)); err != nil {
			return err
		}
	}
	s.chunk = beginFrame(s.chunk)
	return nil
}

// readResult reads the receiver's answer to a snapshot.
func (c *conn) readResult() error {
	kind, payload, err := c.read()
	switch {
	case err != nil:
		return err
	case kind == frameRefusal:
		return refusedByPeer(payload)
	case kind != frameSnapshotResult:
		return errUnexpectedFrame(kind)
	case len(payload) > 0:
		return refusedByPeer(payload)
	}
	return nil
}
