package grpcserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// request is a decoded header. Calls with the same header share its slices and
// pointers.
type request struct {
	method     *method
	gzipped    bool
	hasTimeout bool
	// malformed is true if the header breaks HTTP/2's rules: the stream is reset.
	malformed bool
	timeout   time.Duration
	ctx       context.Context
	md        metadata.MD
	// headerBytes is the size of the header, as HTTP/2 counts it.
	headerBytes int
	// refusal is the response if the call can't be served, otherwise nil.
	refusal []byte
	// http is nil unless the request is relayed.
	http *httpRequest
}

// requestCacheMax bounds the request cache of a connection.
const requestCacheMax = 64

// headerBlock is a compressed header that comes in several frames.
type headerBlock struct {
	open      bool
	id        uint32
	endStream bool
	bytes     []byte
	frames    int
	// release is set while a long one has its memory.
	release context.CancelFunc
}

// A connection keeps a header of up to keptHeaderBytes without counting it.
const keptHeaderBytes = 32 << 10

var errHeaderLate = errors.New("grpcserver: the rest of a header does not come")

// holdHeader reserves the memory for the longest header, until the open one is whole or late.
func (c *conn) holdHeader() error {
	ctx, release := context.WithTimeout(c.base, messageTimeout)
	c.in.headerBlock.release = release
	context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.fail(errHeaderLate)
		}
	})
	if hold := c.server.opts.HoldHeader; hold != nil && hold(ctx, headerBytesMax) != nil {
		return &connectionError{http2.ErrCodeEnhanceYourCalm, "too many long headers"}
	}
	return nil
}

// forgetLongHeader leaves a long header to its call.
func (in *readState) forgetLongHeader() {
	if in.header.bytes > keptHeaderBytes {
		in.header, in.fields, in.ctx, in.md = requestHeader{}, nil, nil, nil
	}
}

// handleHeaders handles a HEADERS frame.
func (c *conn) handleHeaders(f frame) error {
	part, err := f.headerFragment()
	if err != nil {
		return err
	}
	if f.id%2 == 0 {
		return &connectionError{
			http2.ErrCodeProtocol, fmt.Sprintf("a client's stream is numbered %d", f.id),
		}
	}
	endStream := f.flags.Has(http2.FlagHeadersEndStream)
	if f.flags.Has(http2.FlagHeadersEndHeaders) {
		return c.handleHeaderBlock(f.id, endStream, part)
	}
	c.in.headerBlock = headerBlock{
		open: true, id: f.id, endStream: endStream, bytes: append([]byte(nil), part...),
	}
	return nil
}

// handleContinuation handles a CONTINUATION frame.
func (c *conn) handleContinuation(f frame) error {
	b := &c.in.headerBlock
	if !b.open {
		return &connectionError{http2.ErrCodeProtocol, "nothing is to be continued"}
	}
	b.bytes = append(b.bytes, f.payload...)
	if b.frames++; len(b.bytes)+b.frames*frameHeadBytes > headerBytesMax {
		return &connectionError{http2.ErrCodeEnhanceYourCalm, "a header is too long"}
	}
	if !f.flags.Has(http2.FlagContinuationEndHeaders) {
		if len(b.bytes) > keptHeaderBytes && b.release == nil {
			return c.holdHeader()
		}
		return nil
	}
	whole := *b
	if *b = (headerBlock{}); whole.release != nil {
		whole.release()
	}
	return c.handleHeaderBlock(whole.id, whole.endStream, whole.bytes)
}

// handleHeaderBlock handles a complete header: of a new stream, or the trailers of an
// open one.
func (c *conn) handleHeaderBlock(id uint32, endStream bool, block []byte) error {
	defer c.in.forgetLongHeader()
	if id <= c.in.lastID {
		return c.handleTrailers(id, endStream, block)
	}
	c.in.lastID = id
	r, err := c.request(block)
	if err == nil {
		c.openStream(id, endStream, r)
	}
	return err
}

// request decodes a header, or takes it from the cache.
func (c *conn) request(block []byte) (request, error) {
	in := &c.in
	if r, ok := in.requestCache[string(block)]; ok {
		return r, nil
	}
	if err := c.decode(block); err != nil {
		return request{}, err
	}
	in.header.finish()
	r := c.requestOf(&in.header)
	if r.http == nil && isAllIndexed(block) && len(in.requestCache) < requestCacheMax {
		in.requestCache[string(block)] = r
	}
	return r, nil
}

// decode decodes a header into c.in.header.
func (c *conn) decode(block []byte) error {
	if !isAllIndexed(block) {
		clear(c.in.requestCache) // the table may change
	}
	c.in.header.reset(len(block))
	_, err := c.in.hpack.Write(block)
	if err == nil {
		err = c.in.hpack.Close()
	}
	if err != nil {
		return &connectionError{http2.ErrCodeCompression, err.Error()}
	}
	if len(block) > keptHeaderBytes {
		c.in.forgetLongBlock()
	}
	return nil
}

// forgetLongBlock gives the decoder a short block, since it keeps a reference to the last one.
func (in *readState) forgetLongBlock() {
	const methodGet = 0x82 // an index into the static table, which changes nothing
	defer in.hpack.SetEmitEnabled(in.hpack.EmitEnabled())
	in.hpack.SetEmitEnabled(false)
	_, _ = in.hpack.Write([]byte{methodGet})
	_ = in.hpack.Close()
}

// isAllIndexed reports whether a header consists only of indexes into the table, of a
// byte each. Such a header does not change the table.
func isAllIndexed(block []byte) bool {
	const indexed, long = 0x80, 0xff
	for _, b := range block {
		if b < indexed || b == long {
			return false
		}
	}
	return true
}

// requestOf builds a request from a decoded header.
func (c *conn) requestOf(h *requestHeader) request {
	if h.malformed != "" && !h.tooLong {
		return request{malformed: true}
	}
	if c.server.opts.DialHTTP != nil && !h.isGRPC() {
		return relayedRequest(h)
	}
	if refusal := c.server.refusal(h); refusal != nil {
		return request{refusal: refusal}
	}
	r := request{
		method: c.server.methods[h.path], gzipped: h.encoding == encodingGzip,
		hasTimeout: h.timeoutText != "", timeout: h.timeout,
	}
	r.ctx, r.md = c.requestContext()
	r.headerBytes = h.bytes
	return r
}

// refusal returns the response to a request that can't be served, otherwise nil.
func (s *Server) refusal(h *requestHeader) []byte {
	switch {
	case h.tooLong:
		return trailersOnly(status.Newf(codes.ResourceExhausted, "header is over %d bytes",
			h.bytesMax))
	case h.grpcProblem != "":
		return trailersOnly(status.New(codes.Internal, "malformed header: "+h.grpcProblem))
	case h.method != "POST":
		return appendField(statusHeader("405"), "allow", "POST")
	case !h.isGRPC():
		return statusHeader("415")
	case s.methods[h.path] == nil:
		return trailersOnly(status.New(codes.Unimplemented, s.unimplemented(h.path)))
	case h.encoding != "" && h.encoding != "identity" && h.encoding != encodingGzip:
		return appendField(trailersOnly(status.Newf(codes.Unimplemented,
			"grpc-encoding is %q; this server understands %s", h.encoding, encodingsAccepted)),
			"grpc-accept-encoding", encodingsAccepted)
	}
	return nil
}

// trailersOnly returns a response with only a status, which gRPC calls Trailers-Only.
func trailersOnly(st *status.Status) []byte {
	return appendTrailers(append([]byte(nil), okHeaders...), st)
}

// statusHeader returns a header with an HTTP status. Index 8 of the static table is :status.
func statusHeader(code string) []byte { return appendString([]byte{8}, code) }

// unimplemented returns the error text for an unknown path, as in grpc-go.
func (s *Server) unimplemented(path string) string {
	service, name, ok := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if !ok {
		return fmt.Sprintf("malformed method name: %q", path)
	}
	if _, ok := s.info[service]; !ok {
		return "unknown service " + service
	}
	return fmt.Sprintf("unknown method %s for service %s", name, service)
}

// requestContext returns a context with the metadata of the decoded header. Consecutive
// calls with the same metadata share it.
func (c *conn) requestContext() (context.Context, metadata.MD) {
	in := &c.in
	if in.ctx == nil || !slices.Equal(in.fields, in.header.fields) {
		in.fields = append(in.fields[:0], in.header.fields...)
		in.md = metadataOf(in.fields)
		in.ctx = metadata.NewIncomingContext(c.base, in.md)
	}
	return in.ctx, in.md
}

// handleTrailers handles a header that ends the client's side of a stream. Its fields
// are ignored.
func (c *conn) handleTrailers(id uint32, endStream bool, block []byte) error {
	if err := c.decode(block); err != nil {
		return err
	}
	c.mu.Lock()
	st := c.streams[id]
	c.mu.Unlock()
	switch {
	case st == nil: // it has ended meanwhile
	case st.input.ended.Load():
		c.resetStream(id, http2.ErrCodeStreamClosed)
	case !endStream || c.in.header.malformed != "" || c.in.header.method != "":
		c.resetStream(id, http2.ErrCodeProtocol)
	default:
		st.inputEnded()
	}
	return nil
}
