package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// call is an HTTP request as the grpcserver.Client of a method.
type call struct {
	*method
	ctx context.Context
	w   http.ResponseWriter
	r   *http.Request
	// decoder reads the requests of a method that takes several.
	decoder runtime.Decoder
	// only is the request of a method that takes one.
	only []byte

	// mu is held while w is used, since a stream's handler may outlive the request.
	mu             sync.Mutex
	began, isEnded bool
}

// serve is a runtime.HandlerFunc.
func (m *method) serve(w http.ResponseWriter, r *http.Request, _ map[string]string) {
	ctx, err := runtime.AnnotateIncomingContext(callerContext(r), m.mux, r, m.path)
	c := &call{method: m, ctx: ctx, w: w, r: r}
	if m.IsStreamingClient() {
		c.decoder = m.json.NewDecoder(r.Body)
	} else if err == nil {
		err = c.readOnly()
	}
	if err != nil {
		answerError(r.Context(), m.mux, m.json, w, r, err)
		return
	}
	err = m.server.Call(ctx, m.path, c)
	if gone := ctx.Err(); gone != nil && (err != nil || m.IsStreamingServer()) {
		err = status.FromContextError(gone).Err()
	}
	switch {
	case m.IsStreamingServer():
		c.endStream(err)
	case err != nil && !c.began:
		answerError(runtime.NewServerMetadataContext(ctx, failedCall), m.mux, m.json, w, r, err)
	}
}

// etcd passes on the content type of its own gRPC call: as a header, or as a trailer if the call
// has failed. These are read-only.
var (
	jsonType, grpcType = []string{"application/json"}, []string{"application/grpc"}
	failedCall         = runtime.ServerMetadata{TrailerMD: metadata.MD{"content-type": grpcType}}
)

// callerContext returns the context of a request without the client's certificate, which in etcd
// does not sign in here, and with only the host of its address.
func callerContext(r *http.Request) context.Context {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	return auth.WithAddress(certs.WithoutTLS(r.Context()), host)
}

// readOnly reads the only request. An empty body is an empty request.
func (c *call) readOnly() (err error) {
	if c.only, err = c.decode(); err != nil && !errors.Is(err, io.EOF) {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	_, _ = io.Copy(io.Discard, c.r.Body) // only then does the server notice a client that leaves
	return nil
}

func (c *call) decode() (_ []byte, err error) {
	request := c.request.New().Interface()
	if c.decoder != nil {
		err = c.decoder.Decode(request)
	} else {
		err = c.json.decodeOnly(c.r.Body, c.r.ContentLength, request)
	}
	if err != nil {
		return nil, err
	}
	return proto.Marshal(request)
}

// Receive implements grpcserver.Client. As in etcd, a malformed request ends those of its stream.
func (c *call) Receive() ([]byte, error) {
	if !c.IsStreamingClient() {
		return c.only, nil
	}
	request, err := c.decode()
	if err != nil {
		return nil, io.EOF
	}
	return request, nil
}

// Send implements grpcserver.Client.
func (c *call) Send(size int, nextPart func() ([]byte, bool)) error {
	before, after := "", ""
	if c.IsStreamingServer() {
		before, after = `{"result":`, "}\n"
	} else if size > shortMessageBytes {
		defer c.holdResponse(size)()
	}
	return c.write(func() error {
		c.begin()
		return writeJSON(c.w, before, c.Output(), size, nextPart, after)
	})
}

// holdResponse keeps a long unary response from staying in memory without being counted.
func (c *call) holdResponse(size int) (release func()) {
	var held *admission.Hold
	if c.Parent().Name() != "KV" { // which counts its own, until ctx ends
		held = c.ledger.Open(c.ctx, admission.Answers)
		held.Set(bufferCopies * int64(size))
	}
	hurry := sync.OnceFunc(c.hurry)
	stop := context.AfterFunc(c.ctx, hurry)
	return func() {
		if held.Release(); !stop() {
			hurry() // so that it is over before the connection's next request
		}
	}
}

// lateWriteTimeout is how long a client may take for a response after its call has ended.
const lateWriteTimeout = 3 * time.Second

// hurry limits the write in progress, whose memory the ledger no longer counts.
func (c *call) hurry() {
	_ = http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(lateWriteTimeout))
}

// Flush implements grpcserver.Client.
func (c *call) Flush() error { return c.write(http.NewResponseController(c.w).Flush) }

// write calls f unless the request has ended. A failure means that the client has gone.
func (c *call) write(f func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isEnded || f() != nil {
		return status.FromContextError(context.Canceled).Err()
	}
	return nil
}

// begin sets the header before the first response.
func (c *call) begin() {
	if c.began {
		return
	}
	c.began = true
	header := c.w.Header()
	header["Content-Type"], header["Grpc-Metadata-Content-Type"] = jsonType, grpcType
	if strings.Contains(strings.ToLower(c.r.Header.Get("Te")), "trailers") {
		header.Set("Transfer-Encoding", "chunked")
	}
}

// endStream sends the error of a stream, if any, as its last line.
func (c *call) endStream(err error) {
	if !c.mu.TryLock() {
		c.hurry()
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	c.isEnded = true
	if !c.began {
		c.w.Header().Set("Transfer-Encoding", "chunked")
	}
	if err == nil {
		return
	}
	if !c.began {
		if c.IsStreamingClient() { // net/http can't skip an unread body in full duplex
			c.w.Header().Set("Connection", "close")
		}
		c.w.Header()["Content-Type"] = jsonType
		c.w.WriteHeader(runtime.HTTPStatusFromCode(statusOf(c.ctx, err).Code()))
	}
	runtime.HTTPStreamError(c.ctx, c.mux, c.json, c.w, c.r, err)
	_, _ = io.WriteString(c.w, "\n")
}
