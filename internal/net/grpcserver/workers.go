package grpcserver

import (
	"runtime"
	"sync/atomic"
)

// idleMax limits the idle goroutines in the pool. Reusing goroutines avoids growing new
// stacks, which costs more than the rest of a call.
const idleMax = 512

// workers is a goroutine pool for unary calls.
type workers struct {
	calls   chan unaryCall
	idle    atomic.Int32
	stopped atomic.Bool
}

type unaryCall struct {
	stream  *stream
	message *buffer
}

func (w *workers) init() { w.calls = make(chan unaryCall) }

// stop ends the idle goroutines, and the others after their calls.
func (w *workers) stop() {
	w.stopped.Store(true)
	for w.idle.Load() > 0 {
		select {
		case w.calls <- unaryCall{}:
		default:
			runtime.Gosched()
		}
	}
}

// startUnary runs a call on an idle goroutine, or on a new one.
func (s *Server) startUnary(st *stream, message *buffer) {
	call := unaryCall{st, message}
	select {
	case s.workers.calls <- call:
	default:
		s.running.Go(func() { s.runCalls(call) })
	}
}

// runCalls runs a call, and then others until too many goroutines are idle.
func (s *Server) runCalls(call unaryCall) {
	w := &s.workers
	for call.stream != nil {
		call.stream.serveUnary(call.message)
		call = unaryCall{}
		if w.idle.Add(1) <= idleMax && !w.stopped.Load() {
			call = <-w.calls
		}
		w.idle.Add(-1)
	}
}
