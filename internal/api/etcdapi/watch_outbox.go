package etcdapi

import (
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// The limits at which an outbox sends its batch; the last message may exceed them. A
// batch of this size fits into the memory that a server keeps for messages.
const (
	outboxMessagesMax = 256
	outboxBytesMax    = admission.SendBufferBytes
)

// headBytes is the approximate size of a message without its events.
const headBytes = 64

// outbox sends the messages of a stream in batches, which costs less.
type outbox struct {
	client grpc.ServerStream
	batch  grpcserver.Batch
	// events are the messages of the batch that have events. The slice is reused. The
	// batch points into it, or into an earlier slice if it has grown since.
	events []eventsMessage
	bytes  int
}

// put adds a message to the batch, and sends the batch if it is full.
func (o *outbox) put(message any) error {
	o.batch = append(o.batch, message)
	if len(o.batch) < outboxMessagesMax {
		return nil
	}
	return o.flush()
}

func (o *outbox) putEvents(m eventsMessage) error {
	o.events = append(o.events, m)
	o.bytes += headBytes + len(m.events) + eventsSize(m.plain)
	if err := o.put(&o.events[len(o.events)-1]); err != nil || o.bytes < outboxBytesMax {
		return err
	}
	return o.flush()
}

// flush sends the batch. It blocks while the client does not read.
func (o *outbox) flush() error {
	if len(o.batch) == 0 {
		return nil
	}
	err := o.client.SendMsg(&o.batch)
	clear(o.batch)
	clear(o.events)
	o.batch, o.events, o.bytes = o.batch[:0], o.events[:0], 0
	return err
}
