package etcdapi

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// scriptedStream is a stream of the store whose responses come from the test.
type scriptedStream struct {
	kv.WatchStream
	responses chan kv.WatchResponse
	// asked counts the progress requests.
	asked int
}

func (s *scriptedStream) Progress() { s.asked++ }

func (s *scriptedStream) Next(ctx context.Context) (kv.WatchResponse, error) {
	select {
	case resp := <-s.responses:
		return resp, nil
	default:
	}
	select {
	case resp := <-s.responses:
		return resp, nil
	case <-ctx.Done():
		return kv.WatchResponse{}, ctx.Err()
	}
}

// heardClient is a client that records the messages and the number of batches.
type heardClient struct {
	pb.Watch_WatchServer
	ctx     context.Context
	heard   []*pb.WatchResponse
	batches int
	// longest is the size of the longest message, or part of one.
	longest int
	// gate blocks messages until it is closed.
	gate chan struct{}
}

var _ grpc.ServerStream = (*heardClient)(nil)

func (c *heardClient) Context() context.Context { return c.ctx }

func (c *heardClient) SendMsg(message any) error {
	if c.gate != nil {
		<-c.gate
	}
	c.batches++
	if long, ok := message.(*grpcserver.Long); ok {
		return c.hear(long.Parts)
	}
	for _, m := range *message.(*grpcserver.Batch) {
		data, err := codec{}.Append(nil, m)
		if err = errors.Join(err, c.hear(slices.Values([][]byte{data}))); err != nil {
			return err
		}
	}
	return nil
}

// hear records the message that has these parts.
func (c *heardClient) hear(parts iter.Seq[[]byte]) error {
	var data []byte
	for part := range parts {
		data, c.longest = append(data, part...), max(c.longest, len(part))
	}
	resp := &pb.WatchResponse{}
	c.heard = append(c.heard, resp)
	return proto.Unmarshal(data, resp)
}

// told returns the messages since its last call, in short form.
func (c *heardClient) told() string {
	var words []string
	for _, resp := range c.heard {
		word := fmt.Sprint(resp.WatchId)
		switch {
		case resp.Created:
			word += " created"
		case resp.Canceled:
			word += " canceled"
		case len(resp.Events) > 0:
			word += " event"
		default:
			word += fmt.Sprint(" at ", resp.Header.Revision)
		}
		words = append(words, word)
	}
	c.heard = nil
	return strings.Join(words, ", ")
}

// sending is a sender under test. After each step, the test waits until it is idle.
type sending struct {
	t      *testing.T
	client *heardClient
	store  *scriptedStream
	link   *commandQueue
}

// startSender runs a sender, in a bubble, until the test is over.
func startSender(t *testing.T) *sending {
	fake := kvfake.New()
	api := New(Options{Store: fake, Maintainer: fake, ProgressInterval: time.Minute})
	ctx, cancel := context.WithCancelCause(t.Context())
	s := &sending{
		t: t, client: &heardClient{ctx: ctx}, link: newCommandQueue(ctx),
		store: &scriptedStream{responses: make(chan kv.WatchResponse, 5000)},
	}
	sender := newWatchSender(api, &watchClient{Watch_WatchServer: s.client}, s.store, s.link)
	ended := make(chan error, 1)
	go func() {
		defer sender.close()
		ended <- sender.run()
	}()
	t.Cleanup(func() {
		cancel(errDone)
		if err := <-ended; err == nil {
			t.Error("a sender ended well")
		}
	})
	return s
}

var errDone = errors.New("the test is done")

// begin starts a watch. Its id in the store is id plus 1.
func (s *sending) begin(id int64, from kv.Revision, notify bool) {
	s.put(command{
		reply: &pb.WatchResponse{WatchId: id, Created: true},
		started: &watch{
			id: id, storeID: kv.WatchID(id + 1), from: from, notify: notify, idle: true,
		},
	})
}

func (s *sending) put(n command) {
	s.t.Helper()
	if err := s.link.put(n); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sending) tell(resp kv.WatchResponse) { s.store.responses <- resp }

// event returns a response with one event for a watch.
func event(id int64, revision kv.Revision) kv.WatchResponse {
	return kv.WatchResponse{
		ID: kv.WatchID(id + 1), Revision: revision,
		Events: []kv.Event{{KV: kv.KeyValue{Key: []byte("k"), ModRevision: revision}}},
	}
}

func progressAt(revision kv.Revision) kv.WatchResponse {
	return kv.WatchResponse{Revision: revision}
}

// expect compares the messages once all goroutines wait.
func (s *sending) expect(want string) {
	s.t.Helper()
	synctest.Wait()
	if got := s.client.told(); got != want {
		s.t.Errorf("told %q, want %q", got, want)
	}
}

func inBubble(t *testing.T, f func(s *sending)) {
	synctest.Test(t, func(t *testing.T) { f(startSender(t)) })
}

// An event that comes before the command that starts its watch waits for that command.
func TestEventsFollowCreation(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.tell(event(1, 5))
		s.tell(event(0, 6))
		s.expect("")
		s.begin(0, 0, false)
		s.expect("0 created")
		s.begin(1, 0, false)
		s.expect("1 created, 1 event, 0 event")
	})
}

// After the response that a watch is canceled, nothing more is sent for it.
func TestNothingFollowsCancellation(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, false)
		s.begin(1, 0, false)
		s.expect("0 created, 1 created")
		s.put(command{reply: &pb.WatchResponse{Canceled: true}, removed: 1})
		s.tell(event(0, 5))
		s.tell(event(1, 6))
		s.expect("0 canceled, 1 event")
		s.tell(kv.WatchResponse{ID: 2, Compacted: 9})
		s.tell(event(1, 7))
		s.expect("1 canceled")
	})
}

// If a watch was added after a progress request, the store is asked again.
func TestProgressOfYoungWatches(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, false)
		s.put(command{progress: true})
		s.begin(1, 3, false)
		synctest.Wait() // else the answer may come first, and counts for the first watch
		s.tell(progressAt(10))
		s.expect("0 created, 1 created")
		if s.store.asked != 2 {
			t.Errorf("asked %d times, want 2", s.store.asked)
		}
		s.tell(progressAt(11))
		s.expect("-1 at 11")
	})
}

// Nor does a new watch get that response as a progress notification.
func TestTicksOfYoungWatches(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, true)
		<-time.After(67 * time.Second)
		s.begin(1, 3, true)
		<-time.After(67 * time.Second)
		synctest.Wait()
		if s.store.asked != 2 {
			t.Fatalf("asked %d times, want 2", s.store.asked)
		}
		s.tell(progressAt(10))
		s.expect("0 created, 1 created, 0 at 10")
		s.tell(progressAt(11))
		s.expect("1 at 11")
	})
}

// Watches that start at a future revision have no progress, alone or together with
// others.
func TestProgressOfTheFuture(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, true)
		s.begin(1, 20, true)
		s.put(command{progress: true})
		synctest.Wait() // the answer follows the request
		s.tell(progressAt(19))
		s.expect("0 created, 1 created")
		<-time.After(67 * time.Second)
		s.tell(progressAt(19))
		s.expect("0 at 19")
		s.put(command{progress: true})
		synctest.Wait() // the answer follows the request
		s.tell(progressAt(20))
		s.expect("-1 at 20")
	})
}

// The store responds with the revision that was current at the request. Events may have
// been sent since, and the revision of a watch must not go back.
func TestProgressNeverGoesBack(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, true)
		s.put(command{progress: true})
		synctest.Wait()
		s.tell(event(0, 7))
		s.tell(progressAt(6))
		s.expect("0 created, 0 event, -1 at 7")
		s.begin(1, 0, false)
		s.put(command{progress: true})
		synctest.Wait()
		s.tell(event(1, 9))
		s.tell(progressAt(8))
		s.expect("1 created, 1 event, 0 at 8, 1 at 9")
		s.put(command{progress: true})
		synctest.Wait()
		s.tell(progressAt(9))
		s.expect("-1 at 9")
		<-time.After(67 * time.Second)
		<-time.After(67 * time.Second)
		s.tell(event(0, 12))
		s.tell(progressAt(11))
		s.expect("0 event")
	})
}

// The number of open progress requests is bounded.
func TestProgressIsBounded(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, false)
		for range 10 * progressRequestsMax {
			s.put(command{progress: true})
		}
		synctest.Wait()
		if s.store.asked != progressRequestsMax {
			t.Errorf("asked %d times, want %d", s.store.asked, progressRequestsMax)
		}
		for range s.store.asked {
			s.tell(progressAt(5))
		}
		s.expect("0 created" + strings.Repeat(", -1 at 5", progressRequestsMax))
	})
}

// Responses that are ready together are sent together, within bounds.
func TestBatches(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, false)
		s.begin(1, 0, false)
		s.expect("0 created, 1 created")
		created := s.client.batches
		s.client.gate = make(chan struct{})
		s.tell(event(0, 5))
		synctest.Wait() // it is being sent
		long := event(1, 300)
		long.Events[0].KV.Value = make([]byte, outboxBytesMax)
		for range outboxMessagesMax {
			s.tell(event(1, 6))
		}
		s.tell(event(0, 7))
		s.tell(long)
		s.tell(event(0, 301))
		close(s.client.gate)
		synctest.Wait()
		if n, want := len(s.client.heard), outboxMessagesMax+4; n != want {
			t.Errorf("%d messages, want %d", n, want)
		}
		if n := s.client.batches - created; n != 4 {
			t.Errorf("%d batches, want 4: one event, as many as may be, what is long, the rest", n)
		}
	})
}

// A client that reads more slowly than events happen still gets its replies.
func TestRepliesAmongEvents(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, false)
		s.begin(1, 0, false)
		s.expect("0 created, 1 created")
		s.client.gate = make(chan struct{})
		for i := range 4 * outboxMessagesMax {
			s.tell(event(1, kv.Revision(i+5)))
		}
		synctest.Wait() // the first of them are being sent
		s.put(command{reply: &pb.WatchResponse{Canceled: true}, removed: 1})
		close(s.client.gate)
		synctest.Wait()
		before, _, found := strings.Cut(s.client.told(), "canceled")
		if n := strings.Count(before, "event"); !found || n > 2*outboxMessagesMax {
			t.Errorf("a reply after %d events, found %v, want it before %d",
				n, found, 2*outboxMessagesMax)
		}
	})
}

// A revision of any size keeps its place among the responses, and only a part of it is encoded at
// a time.
func TestLongResponseIsEncodedInParts(t *testing.T) {
	inBubble(t, func(s *sending) {
		s.begin(0, 0, false)
		s.begin(1, 0, false)
		s.expect("0 created, 1 created")
		long := event(1, 6)
		long.Events[0].Prev = &kv.KeyValue{Value: make([]byte, 1000)}
		long.Events = slices.Repeat(long.Events, sharedBytesMax/1000)
		s.tell(event(0, 5))
		s.tell(long)
		s.tell(event(0, 7))
		synctest.Wait()
		if n := len(s.client.heard[1].Events); n != len(long.Events) {
			t.Errorf("%d of %d events are sent", n, len(long.Events))
		}
		s.expect("0 event, 1 event, 0 event")
		if most := s.client.longest; most > 2*longPartBytes {
			t.Errorf("%d bytes are encoded at once", most)
		}
	})
}
