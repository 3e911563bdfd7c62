package grpcserver

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Admitter sheds load by refusing calls before their messages are read. Its method runs
// on the goroutine that reads the connection, so it must not block.
type Admitter interface {
	// Admit admits a call or returns an error. It must not change the metadata. The
	// error has to be comparable, since the encoding of the last one is reused. The
	// call uses the Slot, which may be nil, until its handler has ended.
	// ctx has the metadata and the values of the connection.
	Admit(ctx context.Context, method string, md metadata.MD) (Slot, error)
}

// ConnRefusedError is an error of an Admitter that also ends the connection, after its open calls.
type ConnRefusedError string

// Error implements error.
func (e ConnRefusedError) Error() string { return string(e) }

// Slot accounts for an admitted call until it ends, and for its messages. Its methods must not
// block.
type Slot interface {
	// Reserve is called with the length of a message before it is read, with that of long
	// metadata, and as a request is decompressed. An error fails the call; for a message of a
	// stream it resets that.
	Reserve(bytes int) error
	// Charge adds bytes that are in memory already: a unary response. It gives back those of a
	// stream's messages, also after Release.
	Charge(bytes int)
	// Release ends the call. bytes is the total passed to Reserve and Charge, except for the
	// messages of a stream.
	Release(bytes int, code codes.Code)
}

// admission is the Slot of a call, and the bytes counted there.
type admission struct {
	slot Slot
	// bytes is the total reserved or charged. input.mu guards it until the handler
	// starts; from then on only the handler uses it.
	bytes int
	// responseMax is set by LimitCharge.
	responseMax int
	// measurement is set by EndAfterResponse.
	measurement Measurement
}

// admissionKey is the key of a unary call's admission in its context.
type admissionKey struct{}

// Value implements context.Context.
func (st *stream) Value(key any) any {
	if key == (admissionKey{}) && st.method.unary != nil {
		return &st.admission
	}
	return st.callContext.Value(key)
}

// LimitCharge caps the bytes that a unary call's response is charged to its Slot. A
// handler calls it when another limit covers the rest. It does nothing unless ctx belongs
// to a unary call.
func LimitCharge(ctx context.Context, bytes int) {
	if a, ok := ctx.Value(admissionKey{}).(*admission); ok {
		a.responseMax = bytes
	}
}

// shortHeaderBytes is the metadata that a call has without counting it.
const shortHeaderBytes = 4 << 10

// admit asks the Admitter, if there is one, and reserves long metadata.
func (c *conn) admit(r *request) (a admission, err error) {
	admitter := c.server.opts.Admitter
	if admitter == nil {
		return a, nil
	}
	a.slot, err = admitter.Admit(r.ctx, r.method.path, r.md)
	if refusal, ok := errors.AsType[ConnRefusedError](err); ok {
		c.drain()
		return a, status.Error(codes.Unavailable, refusal.Error())
	}
	if err == nil && a.slot != nil && r.headerBytes > shortHeaderBytes {
		if err = a.slot.Reserve(r.headerBytes); err != nil {
			a.slot.Release(0, statusOf(err).Code())
		}
		a.bytes = r.headerBytes
	}
	return a, err
}

// refuseAdmission responds with the error of the Admitter.
func (c *conn) refuseAdmission(id uint32, endStream bool, err error) {
	in := &c.in
	if in.refusal == nil || in.refusedFor != err {
		in.refusedFor, in.refusal = err, trailersOnly(statusOf(err))
	}
	in.refusedSome = true
	c.refuse(id, endStream, in.refusal)
}

// yieldAfterRefusals lets other goroutines run if calls were refused. Refusals are so
// cheap that the reader of a flooded connection would otherwise never block, and would
// hog a CPU.
func (c *conn) yieldAfterRefusals() {
	if c.in.refusedSome {
		c.in.refusedSome = false
		runtime.Gosched()
	}
}

var errCallEnded = errors.New("grpcserver: the call is over")

// bufferBytes is the memory of an empty message that waits in a stream.
const bufferBytes = 64

// reserve calls Slot.Reserve for a message. The input's lock is held, unless a unary handler calls.
func (st *stream) reserve(bytes int) error {
	s := &st.admission
	if s.slot == nil {
		return nil
	}
	if st.method.unary == nil {
		if st.input.refused = s.slot.Reserve(bufferBytes+bytes) != nil; st.input.refused {
			return errCallEnded
		}
		st.input.reserved += bufferBytes + bytes
		return nil
	}
	if st.handler.isCancelled() {
		return errCallEnded
	}
	err := s.slot.Reserve(bytes)
	if err == nil {
		s.bytes += bytes
	}
	return err
}

// reserveForHandler is reserve for the handler's copy of its message.
func (st *stream) reserveForHandler(bytes int) error {
	if st.method.unary != nil {
		return st.reserve(bytes)
	}
	in := &st.input
	in.mu.Lock()
	before, err := in.reserved, st.Err()
	if err == nil && !errors.Is(in.failure, context.Canceled) { // else nothing would give it back
		err = st.reserve(bytes)
	}
	in.handled += in.reserved - before
	in.mu.Unlock()
	if err != nil {
		st.endUnread()
	}
	return err
}

// unreserve gives back memory of a stream's messages. The input's lock is held.
func (st *stream) unreserve(bytes int) {
	if slot := st.admission.slot; slot != nil && bytes > 0 {
		st.input.reserved -= bytes
		slot.Charge(-bytes)
	}
}

// dropMessages is called when a stream's handler has ended.
func (st *stream) dropMessages() {
	in := &st.input
	in.mu.Lock()
	defer in.mu.Unlock()
	st.unreserve(in.reserved)
	in.handled = 0
	in.stopTimer()
	in.messages, in.partial, in.failure = nil, nil, context.Canceled
}

// charge calls Slot.Charge for a unary call.
func (st *stream) charge(bytes int) {
	if s := &st.admission; s.slot != nil && st.method.unary != nil {
		s.bytes += bytes
		s.slot.Charge(bytes)
	}
}

// release calls Slot.Release. It is called once for each call.
func (st *stream) release(code codes.Code) {
	if s := &st.admission; s.slot != nil {
		s.slot.Release(s.bytes, code)
	}
}

// cancelBeforeStart releases a call whose handler has not started and will not. If the
// handler has started, or the call was released, it does nothing.
func (st *stream) cancelBeforeStart(code codes.Code) {
	if !st.handler.cancel() {
		return
	}
	st.input.mu.Lock()
	defer st.input.mu.Unlock()
	st.input.stopTimer()
	st.release(code)
}

// handlerState says whether the handler of a call has started, or never will. It
// changes once.
type handlerState struct{ state atomic.Int32 }

const (
	handlerPending = iota
	handlerStarted
	handlerCancelled
)

// start returns false if the call was cancelled before its handler could start.
func (f *handlerState) start() bool {
	return f.state.CompareAndSwap(handlerPending, handlerStarted)
}

// cancel returns false if the handler has started, or was cancelled already.
func (f *handlerState) cancel() bool {
	return f.state.CompareAndSwap(handlerPending, handlerCancelled)
}

func (f *handlerState) isPending() bool { return f.state.Load() == handlerPending }

func (f *handlerState) hasStarted() bool { return f.state.Load() == handlerStarted }

func (f *handlerState) isCancelled() bool { return f.state.Load() == handlerCancelled }

// releaseUnstarted releases the calls whose handlers had not started when the
// connection ended.
func (c *conn) releaseUnstarted() {
	c.mu.Lock()
	open := c.openAtEnd
	c.openAtEnd = nil
	c.mu.Unlock()
	for _, st := range open {
		st.cancelBeforeStart(codes.Canceled)
	}
}
