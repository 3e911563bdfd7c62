package etcdapi

import (
	"context"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// commandsMax is how many commands may wait for the sender.
const commandsMax = 16

// command tells the sender what to do next. The receiver or a timer makes it.
type command struct {
	// reply is sent to the client, if it is not nil.
	reply *pb.WatchResponse
	// started is a new watch, which the reply announces.
	started *watch
	// removed is a watch that gets nothing after the reply; 0 for none.
	removed kv.WatchID
	// progress is a progress request of the client, tick the end of a progress interval.
	progress, tick bool
	// flushed is closed once all earlier replies are sent.
	flushed chan struct{}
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
func (q *commandQueue) waitContext() context.Context {
	ctx, cancel := context.WithCancel(q.ctx)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.cancelWait()
	q.cancelWait = cancel
	return ctx
}

// wake wakes the sender.
func (q *commandQueue) wake() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.cancelWait()
}

// put passes a command to the sender. It blocks while the queue is full. It returns an
// error if the stream has ended.
func (q *commandQueue) put(c command) error {
	select {
	case q.queue <- c:
		q.wake()
		return nil
	case <-q.ctx.Done():
		return context.Cause(q.ctx)
	}
}
