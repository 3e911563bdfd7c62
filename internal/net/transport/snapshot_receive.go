package transport

import (
	"errors"
	"fmt"
	"io"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// receiveSnapshot passes one snapshot to the Handler and sends the result back.
func (t *Transport) receiveSnapshot(c *conn, from *peer) {
	text := ""
	if err := t.takeSnapshot(c, from); err != nil {
		text = err.Error()
	}
	err := c.write(newFrame(frameSnapshotResult, text[:min(len(text), refusalBytesMax)]))
	// The sender may still be writing. If this side closed now, the sender might get a
	// reset before it has read the result. So read until the sender closes.
	defer c.failAfter(t.opts.Timing.Dead)()
	if err == nil {
		_, _ = io.Copy(io.Discard, c.in) // ends after Timing.Dead at the latest
	}
}

func (t *Transport) takeSnapshot(c *conn, from *peer) error {
	select {
	case t.snapshotTokens <- struct{}{}:
		defer func() { <-t.snapshotTokens }()
	default:
		return fmt.Errorf("%s is receiving %d snapshots already, the maximum",
			t.name(), cap(t.snapshotTokens))
	}
	kind, payload, err := c.read()
	if err != nil {
		return err
	}
	if kind != frameSnapshotHeader {
		return errUnexpectedFrame(kind)
	}
	header, err := wire.DecodeSnapshotHeader(payload)
	if err != nil {
		return fmt.Errorf("malformed header of a snapshot: %w", err)
	}
	s := snapshotReceiver{conn: c}
	if err := t.opts.Handler.Snapshot(from.id, header, s.all); err != nil {
		return err
	}
	if !s.complete {
		return errors.New("the receiver stopped before the end of the snapshot")
	}
	return nil
}

// snapshotReceiver reads one snapshot's pairs.
type snapshotReceiver struct {
	conn  *conn
	tally tally
	used  bool
	// complete is set once a matching frameSnapshotEnd is read.
	complete bool
}

// all yields the pairs. It is an iter.Seq2 that can be used once.
func (s *snapshotReceiver) all(yield func(Pair, error) bool) {
	if s.used {
		yield(Pair{}, errors.New("pairs of a snapshot can be read only once"))
		return
	}
	s.used = true
	for !s.complete {
		chunk, err := s.next()
		if err != nil {
			yield(Pair{}, err)
			return
		}
		if !s.each(chunk, yield) {
			return
		}
	}
}

// next reads a chunk. At the end of the snapshot it sets complete and returns nil.
func (s *snapshotReceiver) next() ([]byte, error) {
	kind, payload, err := s.conn.read()
	switch {
	case err != nil:
		return nil, err
	case kind == frameSnapshotChunk:
		return payload, nil
	case kind == frameCompressedChunk:
		return expand(payload, expandedMax)
	case kind == frameSnapshotAbort:
		return nil, fmt.Errorf("the sender stopped: %s",
			payload[:min(len(payload), refusalBytesMax)])
	case kind != frameSnapshotEnd:
		return nil, errUnexpectedFrame(kind)
	case !s.tally.matches(payload):
		return nil, fmt.Errorf("incomplete snapshot: the %d pairs received are not "+
			"those that were sent",
			s.tally.pairs)
	}
	s.complete = true
	return nil, nil
}

// each yields the pairs of a chunk. It returns false if the loop is to end.
func (s *snapshotReceiver) each(chunk []byte, yield func(Pair, error) bool) bool {
	for len(chunk) > 0 {
		pair, rest, err := cutPair(chunk)
		if err != nil {
			yield(Pair{}, err)
			return false
		}
		s.tally.add(pair)
		if !yield(pair, nil) {
			return false
		}
		chunk = rest
	}
	return true
}
