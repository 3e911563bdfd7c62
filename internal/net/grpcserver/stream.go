package grpcserver

import (
	"cmp"
	"context"
	"encoding/binary"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// abandonedMax is how many handlers may still run after the client has cancelled their
// calls. At this limit the server stops reading the connection.
const abandonedMax = 256

// stream is a call in progress. It is also the context of the call.
type stream struct {
	callContext
	conn      *conn
	id        uint32
	method    *method
	md        metadata.MD
	input     input
	handler   handlerState
	admission admission

	// The connection's lock guards the fields below. window is the stream's send window
	// minus out.initialWindow. headerSent is set once the response header is sent.
	// abandoned is set if the client cancels while the handler runs.
	window                int64
	headerSent, abandoned bool
	// canSend is signalled when the window may have grown, or the stream was removed.
	// It is nil until a goroutine waits for it.
	canSend *sync.Cond
	// stall is nil unless a message has to wait.
	stall *stallTimer

	// header and trailer are metadata set by the handler. Only its goroutine uses them.
	header, trailer metadata.MD
}

// Metadata is metadata.FromIncomingContext, but copies nothing for the context that a connection
// has given to a handler. The result must not be changed.
func Metadata(ctx context.Context) metadata.MD {
	if st, ok := ctx.(*stream); ok {
		return st.md
	}
	md, _ := metadata.FromIncomingContext(ctx)
	return md
}

// Measurement measures a call.
type Measurement interface{ End() }

// EndAfterResponse ends m once the response of a unary call has passed flow control, or the call
// has failed. ctx must be the context that the handler got.
func EndAfterResponse(ctx context.Context, m Measurement) {
	ctx.Value(admissionKey{}).(*admission).measurement = m
}

// openStream opens a stream for a request, or refuses it.
func (c *conn) openStream(id uint32, endStream bool, r request) {
	switch {
	case r.malformed:
		c.resetStream(id, http2.ErrCodeProtocol)
		return
	case r.http != nil:
		c.openRelay(id, endStream, r.http)
		return
	case r.refusal != nil:
		c.refuse(id, endStream, r.refusal)
		return
	}
	admitted, err := c.admit(&r)
	if err != nil {
		c.refuseAdmission(id, endStream, err)
		return
	}
	st := &stream{conn: c, id: id, method: r.method, md: r.md, admission: admitted}
	st.values = r.ctx
	st.input.gzipped = r.gzipped
	if r.hasTimeout {
		st.deadline = time.Now().Add(r.timeout)
	}
	if !c.addStream(st) {
		st.cancelBeforeStart(codes.Unavailable)
		return
	}
	if r.method.stream != nil {
		st.input.arrived = make(chan struct{}, 1)
		st.handler.start()
		c.server.running.Go(st.serveStream)
	} else {
		c.in.lastUnary = st
		c.in.newUnary = append(c.in.newUnary, st)
	}
	if endStream {
		st.inputEnded()
	}
}

// addStream adds st to the open streams, or refuses it if there are too many.
func (c *conn) addStream(st *stream) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.noNewStreams || uint64(len(c.streams)) >= uint64(c.server.opts.StreamsMax) {
		c.out.reset(st.id, http2.ErrCodeRefusedStream)
		return false
	}
	c.lastID = st.id
	c.streams[st.id] = st
	c.expireByLocked(st.deadline)
	return true
}

// refuse responds to a call for which no stream was opened.
func (c *conn) refuse(id uint32, endStream bool, block []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.noNewStreams {
		c.out.reset(id, http2.ErrCodeRefusedStream)
		return
	}
	c.lastID = id
	c.out.header(id, block, true)
	if !endStream {
		c.out.reset(id, http2.ErrCodeNo)
	}
}

// serveUnary runs the handler of a unary call and sends its response.
func (st *stream) serveUnary(message *buffer) {
	if !st.awaitOpen() {
		return
	}
	m := st.method
	decode := func(into any) error {
		defer message.release()
		data, err := st.decompress(message)
		if err != nil {
			return err
		}
		return st.conn.server.unmarshal(data, into)
	}
	answer, err := m.unary.Handler(m.impl, st, decode, nil)
	if st.admission.measurement != nil {
		defer st.admission.measurement.End()
	}
	if err != nil {
		st.finish(statusOf(err))
		return
	}
	out := newBuffer()
	defer out.release()
	response, err := st.conn.server.encodeResponse(out, answer)
	if err != nil {
		st.finish(statusOf(err))
		return
	}
	st.charge(min(response.left, cmp.Or(st.admission.responseMax, response.left)))
	st.answer(response)
}

func (s *Server) unmarshal(request []byte, into any) error {
	if err := s.opts.Codec.Unmarshal(request, into); err != nil {
		return status.Errorf(codes.Internal, "grpc: error unmarshalling request: %v", err)
	}
	return nil
}

// encodeResponse encodes a length-prefixed unary response into the empty buffer out.
func (s *Server) encodeResponse(out *buffer, message any) (pieces, error) {
	if codec, ok := s.opts.Codec.(InsertCodec); ok {
		b, inserts := codec.AppendWithout(append(out.bytes, 0, 0, 0, 0, 0), message)
		if len(inserts) > 0 {
			out.bytes = b
			p := newPieces(b, inserts)
			binary.BigEndian.PutUint32(b[1:], uint32(p.left-messageHeadBytes))
			return p, nil
		}
	}
	err := s.encode(out, message)
	return newPieces(out.bytes, nil), err
}

// encode appends a message with its prefix, or each message of a *Batch.
func (s *Server) encode(out *buffer, message any) error {
	batch, ok := message.(*Batch)
	if !ok {
		return s.encodeOne(out, message)
	}
	for _, m := range *batch {
		if err := s.encodeOne(out, m); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) encodeOne(out *buffer, message any) error {
	first := len(out.bytes)
	if m, ok := message.(Sized); ok {
		out.grow(first + messageHeadBytes + m.EncodedBytesMax())
	}
	b := append(out.bytes, 0, 0, 0, 0, 0)
	b, err := s.opts.Codec.Append(b, message)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	size := uint32(len(b) - first - messageHeadBytes)
	binary.BigEndian.PutUint32(b[first+1:], size)
	out.bytes = b
	return nil
}

// answer sends the response of a unary call and ends it successfully.
func (st *stream) answer(message pieces) {
	c := st.conn
	c.mu.Lock()
	c.sendHeaderLocked(st)
	err := c.sendLocked(st, message)
	st.finishLocked(statusOf(err))
}

// finish ends the stream with a status.
func (st *stream) finish(s *status.Status) {
	st.conn.mu.Lock()
	st.finishLocked(s)
}

// finishLocked ends the stream with a status after its handler has ended. It is called
// with the connection's lock held, and releases it.
func (st *stream) finishLocked(s *status.Status) {
	c := st.conn
	c.sendTrailersLocked(st, s)
	st.stopStallTimerLocked()
	if st.abandoned {
		c.abandoned--
		c.out.resumeReader.Broadcast()
	}
	st.cancel(context.Canceled)
	st.release(s.Code())
	c.flushSoonLocked()
}

// abort resets a stream whose response can't be completed. After trailers in the middle of a
// message, a gRPC client would report an internal error; after CANCEL it reports its deadline.
func (st *stream) abort(code http2.ErrCode) {
	st.conn.mu.Lock()
	st.abortLocked(code)
	st.conn.flushSoonLocked()
}

// abortLocked is abort with c.mu held. It does not flush.
func (st *stream) abortLocked(code http2.ErrCode) {
	if c := st.conn; c.streams[st.id] == st {
		c.forgetLocked(st)
		c.out.reset(st.id, code)
		c.closeIfDoneLocked()
	}
}

// forgetLocked removes an open stream. It wakes a handler that waits to send there, because
// nothing else would, not even the end of the connection. c.mu is held.
func (c *conn) forgetLocked(st *stream) {
	delete(c.streams, st.id)
	st.wakeLocked()
}

// sendHeaderLocked sends the header of the response, unless it was sent. c.mu is held.
func (c *conn) sendHeaderLocked(st *stream) {
	if st.headerSent || c.streams[st.id] != st {
		return
	}
	st.headerSent = true
	block := okHeaders
	if len(st.header) > 0 {
		full := appendMetadata(append([]byte(nil), block...), st.header)
		if c.out.fitsHeaderList(full, st.header) {
			block = full
		}
	}
	c.out.header(st.id, block, false)
}

// sendTrailersLocked sends the status and the trailers, and removes the stream. c.mu is
// held.
func (c *conn) sendTrailersLocked(st *stream, s *status.Status) {
	if c.streams[st.id] != st {
		return // the client has gone
	}
	c.forgetLocked(st)
	switch {
	case st.method == relayed:
		st.endRelayLocked()
	case s.Code() == codes.OK && len(st.trailer) == 0 && st.headerSent:
		c.out.header(st.id, okTrailers, true)
	default:
		c.out.header(st.id, c.trailersOf(st, s), true)
	}
	if !st.input.ended.Load() && st.method != relayed {
		c.out.reset(st.id, http2.ErrCodeNo)
	}
	c.closeIfDoneLocked()
}

// trailersOf returns the status and the trailers of a stream. If they are over the
// client's limit, it returns only the code.
func (c *conn) trailersOf(st *stream, s *status.Status) []byte {
	var head []byte
	if !st.headerSent {
		head = okHeaders
	}
	block := append([]byte(nil), head...)
	if !st.headerSent {
		block = appendMetadata(block, st.header)
	}
	block = appendMetadata(appendTrailers(block, s), st.trailer)
	if c.out.fitsHeaderList(block, st.header, st.trailer) {
		return block
	}
	const reason = "the status is longer than the client takes"
	return appendTrailers(append([]byte(nil), head...), status.New(s.Code(), reason))
}
