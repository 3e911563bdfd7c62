package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const (
	// A decoder keeps up to bufferCopies times its longest message.
	bufferCopies = 2
	// messageTimeout is how long a client may take for a message that has its memory.
	messageTimeout = 20 * time.Second
	// A message of up to shortMessageBytes is not recorded: the limit of connections bounds these.
	shortMessageBytes = 8 << 10
)

// memory records the headers and bodies of requests.
type memory struct{ ledger *admission.Ledger }

// countedBody waits for the memory of a long message before it reads on, and so does its client.
type countedBody struct {
	io.ReadCloser
	ledger  *admission.Ledger
	request context.Context
	// refuse ends the request, whose handler would take a refusal for the end of its messages.
	refuse context.CancelCauseFunc
	// control is nil if the server's own deadline applies.
	control *http.ResponseController
	// most is the length that a message may reach, and covered the one that has its memory.
	most, covered int
	held          *admission.Hold
	// opsMax is that of kv.Limits.
	opsMax int
	// isTimed is set from a reservation until the end of its message.
	isTimed bool
}

// countBodies returns next, with the memory of its requests' bodies in the ledger.
func (m memory) countBodies(next http.Handler, opts *Options) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, refuse := context.WithCancelCause(r.Context())
		defer refuse(nil)
		b := &countedBody{
			ReadCloser: r.Body, ledger: m.ledger, request: ctx, refuse: refuse,
			most: messageBytesMax(opts), covered: shortMessageBytes, opsMax: opts.Limits.OpsMax,
		}
		if _, isSocket := w.(*socketWriter); isSocket || isLongRunning(r.URL.Path) {
			b.control = http.NewResponseController(w)
		}
		if r.ContentLength >= 0 {
			b.most = int(min(r.ContentLength, int64(b.most)))
			if err := b.cover(b.most); err != nil {
				refuseAsTooMany(w, err)
				return
			}
		}
		r = r.WithContext(ctx)
		r.Body = b
		next.ServeHTTP(w, r)
	})
}

// cover is called with the length of a message so far. It reserves all that the message may need
// at once, since readers that wait with a part could wait for each other.
func (b *countedBody) cover(length int) (err error) {
	if length <= b.covered {
		return nil
	}
	b.held.Release()
	if b.held, err = b.ledger.AwaitMessage(b.request, bufferCopies*int64(b.most)); err != nil {
		b.refuse(err)
		return err
	}
	b.held.ReleaseAfter(b.request)
	b.covered, b.isTimed = b.most, true
	b.setDeadline(time.Now().Add(messageTimeout))
	return nil
}

// awaitDecoded waits for the memory to decode a message, as if each element of an array were an
// operation. The caller releases it before the call, which waits for its own.
func (b *countedBody) awaitDecoded(text []byte, isTxn bool) (*admission.Hold, error) {
	all, longest := kvjson.CountElements(text)
	held, err := b.ledger.AwaitTxn(b.request,
		admission.Outline{Ops: all, TooMany: isTxn && longest > b.opsMax})
	switch {
	case errors.Is(err, kv.ErrTooManyOps):
		err = rpctypes.ErrTooManyOps
	case errors.Is(err, kv.ErrTooLarge):
		err = errMessageTooLarge
	case err != nil:
		b.refuse(err)
	}
	return held, err
}

// endMessage gives back what a message has not needed. No other follows an error.
func (b *countedBody) endMessage(length int, err error) {
	if pipe, isSocket := b.ReadCloser.(*io.PipeReader); isSocket && err != nil {
		_ = pipe.Close()
	}
	if !b.isTimed {
		return
	}
	// A little more is covered, or each slightly longer message would reserve again.
	b.covered, b.isTimed = min(max(length+length/4, shortMessageBytes), b.most), false
	if b.held.Set(bufferCopies * int64(b.covered)); b.request.Err() != nil {
		b.held.Release()
	}
	b.setDeadline(time.Time{})
}

func (b *countedBody) setDeadline(at time.Time) {
	if b.control != nil && b.request.Err() == nil { // else the connection may have its next request
		_ = b.control.SetReadDeadline(at) // it fails only without a connection
	}
}

// statusOf is a runtime.StreamErrorHandlerFunc that knows of refused bodies.
func statusOf(ctx context.Context, err error) *status.Status {
	if cause := context.Cause(ctx); errors.Is(cause, kv.ErrTooManyRequests) {
		return status.New(codes.ResourceExhausted, cause.Error())
	}
	return status.Convert(err)
}

const tooManyRequests = "etcdserver: too many requests"

// answerError is the runtime.ErrorHandlerFunc that does.
func answerError(
	ctx context.Context, mux *runtime.ServeMux, form runtime.Marshaler, w http.ResponseWriter,
	r *http.Request, err error,
) {
	if errors.Is(context.Cause(ctx), kv.ErrTooManyRequests) {
		err = statusOf(ctx, err).Err()
	}
	if text := status.Convert(err).Message(); strings.HasSuffix(text, tooManyRequests) {
		err = status.Error(codes.ResourceExhausted, tooManyRequests) // HTTP's clients retry a 429
	}
	runtime.DefaultHTTPErrorHandler(ctx, mux, form, w, r, err)
}

const (
	// headerLineBytes is about half of what a line of a header takes beside its text.
	headerLineBytes = 64
	// A request with a header of over keptHeaderBytes and a body is the last of its connection.
	keptHeaderBytes = 32 << 10
)

func headerBytes(r *http.Request) int {
	size := len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			size += len(name) + len(value) + headerLineBytes
		}
	}
	return size
}

// skipRestOfBody keeps the server from waiting for it after the answer. It would keep the header
// meanwhile, which is no longer counted.
func skipRestOfBody(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // fails only without a connection
}

// holdHeader reserves the memory of a long header until the request ends. If it returns false, it
// has answered.
func (m memory) holdHeader(w http.ResponseWriter, r *http.Request, size int) bool {
	if size <= shortMessageBytes {
		return true
	}
	held, err := m.ledger.Take(r.Context(), admission.Messages, bufferCopies*int64(size))
	if held.ReleaseAfter(r.Context()); err != nil {
		refuseAsTooMany(w, err)
	}
	return err == nil
}
