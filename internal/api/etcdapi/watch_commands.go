package etcdapi

import (
	"context"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// commandsMax is how many commands may wait for the sender.
const commandsMax = 16

// command tells the sender what to do next. The receiver makes it.
type command struct {
	// reply is sent to the client, if it is not nil.
	reply *pb.WatchResponse
	// started is a new watch, which the reply announces.
	started *watch
	// removed is a watch that gets nothing after the reply; 0 for none.
	removed kv.WatchID
	// progress says that the client asks for a progress notification.
	progress bool
}

// commandQueue passes commands from the receiver of a stream to its sender. The sender
// waits in kv.WatchStream.Next, with a context that ends when it has to wake.
type commandQueue struct {
	ctx   context.Context
	queue chan command

	mu sync.Mutex
	// cancelWait ends the context with which the sender waits.
	cancelWait context.CancelFunc
}

func newCommandQueue(ctx context.Context) *commandQueue {
	return &commandQueue{ctx: ctx, queue: make(chan command, commandsMax), cancelWait: func() {}}
}

// waitContext returns a context that ends with the next wake. The sender has to check
// for commands after it has called waitContext and before it waits.
func (l *commandQueue) waitContext() context.Context {
	ctx, cancel := context.WithCancel(l.ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancelWait()
	l.cancelWait = cancel
	return ctx
}

// wake wakes the sender.
func (l *commandQueue) wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancelWait()
}

func (l *commandQueue) close() { l.wake() }

// put passes a command to the sender. It blocks while the queue is full. It returns an
// error if the stream has ended.
func (l *commandQueue) put(n command) error {
	select {
	case l.queue <- n:
		l.wake()
		return nil
	case <-l.ctx.Done():
		return context.Cause(l.ctx)
	}
}
