package grpcserver

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
)

// A proxy sends gRPC calls and other requests on one connection. Each of the others is relayed as
// HTTP/1.1 over a connection from Options.DialHTTP, so net/http parses, limits and answers it.

// relayed is the method of such requests. Its messages are the parts of the body.
var relayed = &method{stream: &grpc.StreamDesc{}}

// relayBufferBytes is the size in which a response is copied.
const relayBufferBytes = 16 << 10

const unknownLength = -1

var errBodyLength = errors.New("grpcserver: the body does not have the declared length")

// httpRequest is the start of a request in HTTP/1.1.
type httpRequest struct {
	method string
	// head lacks the empty line at its end.
	head string
	// length is the body's, or unknownLength.
	length int64
}

// relayedRequest converts a decoded header that is not gRPC's.
func relayedRequest(h *requestHeader) request {
	if h.tooLong {
		return request{refusal: statusHeader("431")}
	}
	isSeparator := func(r rune) bool { return r <= ' ' }
	if !httpguts.ValidHeaderFieldName(h.method) ||
		strings.ContainsFunc(h.path+h.authority, isSeparator) {
		return request{malformed: true} // it would add words or lines to the head
	}
	r := &httpRequest{method: h.method, length: unknownLength}
	head := fmt.Appendf(nil, "%s %s HTTP/1.1\r\nhost: %s\r\nconnection: close\r\n",
		h.method, h.path, cmp.Or(h.authority, h.host))
	for _, f := range h.fields {
		if !f.IsPseudo() {
			head = fmt.Appendf(head, "%s: %s\r\n", f.Name, f.Value)
		}
		if f.Name == "content-length" {
			length, err := strconv.ParseUint(f.Value, 10, 63)
			if err != nil {
				return request{malformed: true}
			}
			r.length = int64(length)
		}
	}
	if h.timeoutText != "" { // etcd's JSON API reads it
		head = fmt.Appendf(head, "grpc-timeout: %s\r\n", h.timeoutText)
	}
	r.head = string(head)
	return request{http: r}
}

// openRelay opens the stream of a request that is not gRPC.
func (c *conn) openRelay(id uint32, endStream bool, r *httpRequest) {
	c.carriesHTTP.Store(true)
	c.endHold()
	st := &stream{conn: c, id: id, method: relayed}
	st.values = c.base
	st.input.arrived = make(chan struct{}, 1)
	st.input.ended.Store(endStream)
	if c.addStream(st) && st.handler.start() {
		c.server.running.Go(func() { st.relay(r, !endStream && r.length == unknownLength) })
	}
}

// addBody queues a part of a relayed request's body. in.mu is held.
func (in *input) addBody(part []byte) {
	if len(in.messages) == 0 {
		in.messages = append(in.messages, newBuffer())
	}
	b := in.messages[0]
	b.grow(len(b.bytes) + len(part))
	b.bytes = append(b.bytes, part...)
}

// relay passes a request to the HTTP server, and its response to the client.
func (st *stream) relay(r *httpRequest, chunked bool) {
	var writing sync.WaitGroup
	defer writing.Wait()
	defer st.finish(nil)
	server, err := st.conn.server.opts.DialHTTP(st.conn.net)
	if err != nil {
		st.refuseRelay(err, r.method)
		return
	}
	closeServer := func() { _ = server.Close() }
	defer closeServer()
	defer st.AfterFunc(closeServer)()
	writing.Go(func() {
		// Other errors don't count: the server may answer without reading everything.
		if errors.Is(st.writeRequest(server, r, chunked), errBodyLength) {
			st.abort(http2.ErrCodeProtocol)
			st.wake()
			closeServer()
		}
	})
	if err := st.copyResponse(bufio.NewReader(server), r.method); err != nil {
		st.abort(http2.ErrCodeInternal)
	}
}

// refuseRelay answers with an error of DialHTTP. No limit counts such a request, so it must not
// wait for the client's window.
func (st *stream) refuseRelay(cause error, method string) {
	if errors.Is(cause, net.ErrClosed) {
		st.abort(http2.ErrCodeRefusedStream)
		return
	}
	st.cancel(context.DeadlineExceeded)
	st.sendHTTPHeader(&http.Response{
		StatusCode: http.StatusServiceUnavailable,
		Header:     http.Header{"Content-Type": {"text/plain"}, "Retry-After": {"1"}},
	})
	if method != http.MethodHead {
		_, _ = fmt.Fprintln(bodyWriter{st}, cause)
	}
}

// writeRequest returns errBodyLength if the body is longer or shorter than declared.
func (st *stream) writeRequest(server io.Writer, r *httpRequest, chunked bool) error {
	head, body := r.head, server
	if chunked {
		head, body = head+"transfer-encoding: chunked\r\n", httputil.NewChunkedWriter(server)
	}
	_, err := io.WriteString(server, head+"\r\n")
	left := r.length
	for err == nil {
		var part *buffer
		if part, err = st.nextMessage(); err != nil {
			break
		}
		if left -= int64(len(part.bytes)); left < 0 && !chunked {
			return errBodyLength
		}
		_, err = body.Write(part.bytes)
		part.release()
	}
	switch {
	case !errors.Is(err, io.EOF):
	case chunked:
		_, err = io.WriteString(server, "0\r\n\r\n")
	case left > 0:
		err = errBodyLength
	}
	return err
}

func (st *stream) copyResponse(server *bufio.Reader, method string) error {
	resp, err := http.ReadResponse(server, &http.Request{Method: method})
	if err != nil {
		return err
	}
	st.sendHTTPHeader(resp)
	if resp.StatusCode < http.StatusOK {
		return st.copyResponse(server, method) // 100 Continue precedes the response
	}
	part := newBuffer()
	defer part.release()
	part.bytes = slices.Grow(part.bytes, relayBufferBytes)
	_, err = io.CopyBuffer(bodyWriter{st}, resp.Body, part.bytes[:cap(part.bytes)])
	return err
}

func (st *stream) sendHTTPHeader(resp *http.Response) {
	resp.Header.Del("Connection")
	block := statusHeader(strconv.Itoa(resp.StatusCode))
	for name, values := range resp.Header {
		for _, value := range values {
			block = appendField(block, strings.ToLower(name), value)
		}
	}
	c := st.conn
	c.mu.Lock()
	if c.streams[st.id] == st {
		st.headerSent = true
		c.out.header(st.id, block, false)
	}
	c.flushSoonLocked()
}

// endRelayLocked ends a response. The client may send the rest of its request, which is discarded:
// after a reset, HAProxy would drop the response. c.mu is held.
func (st *stream) endRelayLocked() {
	if !st.input.ended.Load() {
		st.conn.out.windowUpdate(st.id, math.MaxInt32-streamWindowBytes)
	}
	st.conn.out.frame(0, http2.FrameData, http2.FlagDataEndStream, st.id)
}

// bodyWriter writes the body of a relayed response.
type bodyWriter struct{ stream *stream }

func (w bodyWriter) Write(b []byte) (int, error) {
	if err := w.stream.send(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// DrainHTTP asks the clients that have sent other requests than gRPC calls to leave, while the
// HTTP server still answers. It reports whether there are any.
func (s *Server) DrainHTTP() (found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.carriesHTTP.Load() {
			c.drain()
			found = true
		}
	}
	return found
}
