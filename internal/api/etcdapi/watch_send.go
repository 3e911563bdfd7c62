package etcdapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// watchSender sends all responses of a stream.
type watchSender struct {
	api      *API
	client   *watchClient
	stream   kv.WatchStream
	commands *commandQueue
	// watches are the watches that the client knows as created, and that have not
	// ended. lastWatch is the highest id there ever was.
	watches   map[kv.WatchID]*watch
	lastWatch kv.WatchID

	// progressRequests are those to which the store has not responded.
	progressRequests []progressRequest
	// timer runs while a watch wants progress notifications, and is nil otherwise.
	timer *time.Timer
	out   outbox
}

func newWatchSender(
	api *API, client *watchClient, stream kv.WatchStream, commands *commandQueue,
) *watchSender {
	return &watchSender{
		api: api, client: client, stream: stream, commands: commands,
		watches: map[kv.WatchID]*watch{}, out: outbox{client: client},
	}
}

func (s *watchSender) close() {
	if s.timer != nil {
		s.timer.Stop()
	}
}

// run sends until the stream ends, and returns the cause.
func (s *watchSender) run() error {
	wait := s.commands.waitContext()
	for {
		if wait.Err() != nil {
			wait = s.commands.waitContext()
		}
		for range len(s.commands.queue) {
			if err := s.handleCommand(<-s.commands.queue); err != nil {
				return err
			}
		}
		resp, err := s.stream.Next(cancelledContext)
		if err != nil { // nothing is ready, or the next call fails too
			if err := s.out.flush(); err != nil {
				return err
			}
			resp, err = s.stream.Next(wait)
			if err != nil && wait.Err() != nil && s.commands.ctx.Err() == nil {
				continue // a command has arrived
			}
		}
		if err != nil {
			return err
		}
		if err := s.sendResponse(&resp); err != nil {
			return err
		}
	}
}

// cancelledContext makes Next return only responses that are ready.
var cancelledContext = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

func (s *watchSender) handleCommand(c command) error {
	switch {
	case c.flushed != nil:
		defer close(c.flushed)
		return s.out.flush()
	case c.tick:
		s.tick()
		return nil
	case c.progress:
		s.requestProgress(true)
		return nil
	}
	delete(s.watches, c.removed)
	if err := s.out.put(c.reply); err != nil {
		return err
	}
	if w := c.started; w != nil {
		s.watches[w.storeID] = w
		s.lastWatch = max(s.lastWatch, w.storeID)
		if w.notify {
			s.scheduleTick()
		}
	}
	return nil
}

// eventsBytesMax is the most events that fit into a message.
const eventsBytesMax = responseBytesMax - 2*headBytes

// sendResponse sends a response of the store to the client.
func (s *watchSender) sendResponse(resp *kv.WatchResponse) error {
	if resp.ID == 0 {
		return s.handleProgress(resp.Revision)
	}
	w, err := s.awaitWatch(resp.ID)
	switch {
	case err != nil || w == nil:
		return err
	case resp.TooLong:
		cause := kv.LongRevisionError{Revision: resp.Compacted - 1}
		return s.endCompacted(w, resp.Compacted, "etcdserver: "+cause.Error()+"; list again")
	case resp.Compacted != 0:
		return s.endCompacted(w, resp.Compacted, "")
	case len(resp.Events) == 0:
		return nil
	case resp.Complete != nil && !w.fragment && eventsSize(resp.Events) > eventsBytesMax:
		s.stream.Remove(resp.ID)
		last := resp.Events[len(resp.Events)-1].KV.ModRevision
		return s.endCompacted(w, last+1, fmt.Sprintf("etcdserver: the events of revision %d "+
			"exceed the %d bytes of a message; list again, or watch with fragment",
			int64(last), eventsBytesMax))
	}
	w.idle, w.sentRevision = false, max(w.sentRevision, resp.Revision)
	return s.sendEvents(w, resp)
}

// endCompacted ends a watch in the one way that makes etcd's clients list again.
func (s *watchSender) endCompacted(w *watch, oldest kv.Revision, reason string) error {
	delete(s.watches, w.storeID)
	return s.out.put(&pb.WatchResponse{
		Header: s.api.header(s.commands.ctx, 0), WatchId: w.id, Canceled: true,
		CompactRevision: int64(oldest), CancelReason: reason,
	})
}

// awaitWatch returns the watch with an id, nil if it has ended. The first events of a watch may
// arrive before the command that announces it; awaitWatch then waits for that command.
func (s *watchSender) awaitWatch(id kv.WatchID) (*watch, error) {
	for id > s.lastWatch {
		if err := s.out.flush(); err != nil {
			return nil, err
		}
		select {
		case c := <-s.commands.queue:
			if err := s.handleCommand(c); err != nil {
				return nil, err
			}
		case <-s.commands.ctx.Done():
			return nil, context.Cause(s.commands.ctx)
		}
	}
	return s.watches[id], nil
}

// sendEvents sends events, split into parts if they are long and the client allows it.
func (s *watchSender) sendEvents(w *watch, resp *kv.WatchResponse) error {
	m := eventsMessage{standing: s.api.standing(s.commands.ctx), revision: resp.Revision, id: w.id}
	if !w.fragment {
		return s.sendMessage(m, resp.Events, resp)
	}
	for part, events := range m.fragments(resp.Events, s.api.fragmentBytes()) {
		if err := s.sendMessage(part, events, resp); err != nil {
			return err
		}
	}
	return nil
}

// longEventBytes is the size from which on an event is as quickly encoded as copied, so that a
// shared encoding would only be one more copy.
const longEventBytes = 1 << 10

// sendMessage sends events of a response in one message.
func (s *watchSender) sendMessage(m eventsMessage, events []kv.Event, of *kv.WatchResponse) error {
	var encoded *encodedEvents
	if of.Complete == nil {
		size := eventsSize(events)
		if size >= longEventBytes*len(events) && size <= 2*outboxBytesMax {
			m.plain = events
			return s.out.putEvents(m)
		}
		encoded = s.api.events.encode(events)
	}
	if encoded == nil {
		return s.sendLong(m.long(events, of.Complete))
	}
	if len(encoded.bytes) > 2*outboxBytesMax { // the outbox would copy them for each stream
		parts := slices.Values([][]byte{m.append(nil), encoded.bytes})
		return s.sendLong(&grpcserver.Long{Size: m.size() + len(encoded.bytes), Parts: parts})
	}
	m.events = encoded.bytes
	return s.out.putEvents(m)
}

// sendLong sends a message of any size, as for the delete of a large range, after those in the
// outbox.
func (s *watchSender) sendLong(long *grpcserver.Long) error {
	if err := s.out.flush(); err != nil {
		return err
	}
	s.api.metrics.compat.traffic.sent.Add(int64(long.Size)) // the codec does not see it
	return s.client.SendMsg(long)
}

// fragmentBytes returns the size at which responses are split.
func (a *API) fragmentBytes() int { return a.limits.RequestBytesMax + messageOverheadBytes }
