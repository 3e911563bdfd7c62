package watch

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// backlog is a hub with many watches of all keys on stream 1, and a shard with many events.
type backlog struct {
	*bench
	events []wire.ShardEvent
	// queued is the number of bytes that the stream has not consumed.
	queued int
	// started counts the watches that have waited for the oracle, each time.
	started int
}

func newBacklog(t *testing.T, watches, events int) *backlog {
	c := &backlog{bench: newBenchAt(t, 1)}
	for id := 2; id <= watches; id++ {
		c.hub.Add(c.now, 1, kv.WatchID(id), kv.WatchRequest{})
	}
	c.pass()
	for range events {
		c.rev++
		var e wire.ShardEvent
		e.KV = kv.KeyValue{Key: []byte("k"), ModRevision: c.rev, Version: 2}
		c.events = append(c.events, e)
	}
	c.answer(c.poll)
	return c
}

func (c *backlog) answer(req *wire.Request) {
	resp := &wire.Response{ID: req.ID}
	switch poll := req.PollEvents; {
	case poll == nil:
		c.started += len(c.hub.tenant(kv.SystemShard).asked[0].watches)
		resp.Oracle = &wire.OracleResponse{Base: c.rev + 1}
	case poll.After < c.rev:
		resp.EventBatch = &wire.EventBatch{UpTo: c.rev, Events: c.events[poll.After-1:]}
	default:
		return
	}
	c.hub.Receive(c.now, 1, resp)
}

// drain consumes the stream until the hub has nothing to do. It answers the requests that pass a
// filter.
func (c *backlog) drain(answers func(*wire.Request) bool) {
	for {
		eff := c.hub.Process(c.now)
		for _, d := range eff.Deliveries {
			c.queued += d.Bytes
		}
		for _, s := range eff.Sends {
			if answers(s.Request) {
				c.answer(s.Request)
			}
		}
		if len(eff.Sends)+len(eff.Deliveries) > 0 || eff.Unfinished {
			continue
		}
		if c.queued == 0 {
			return
		}
		c.hub.Consumed(c.now, 1, c.queued)
		c.queued = 0
	}
}

// The queue takes the events of a few watches at a time. That must not cost each of them a pass
// over all the others.
func TestPausedWatchesResumeInBatches(t *testing.T) {
	const watches, events = 20_000, 40
	c := newBacklog(t, watches, events)
	c.drain(func(*wire.Request) bool { return true })
	if l := c.hub.Load(); l.Events != watches*events || l.Slow != 0 || c.started > 3*watches {
		t.Errorf("%+v; watches were resumed %d times", l, c.started)
	}
}

// The watches of a batch get no events. The others resume all the same.
func TestStuckBatchDelaysNoOther(t *testing.T) {
	c := newBacklog(t, 2000, 40)
	for range 4 {
		c.drain(func(req *wire.Request) bool { return req.PollEvents == nil })
		c.hub.Tick(c.now)
	}
	if left := len(c.hub.streams[1].paused); left > 0 {
		t.Errorf("%d watches are still paused", left)
	}
}
