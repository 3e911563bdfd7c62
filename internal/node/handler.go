package node

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// handler receives the messages and events of the transport.
type handler struct{ n *Node }

var _ transport.Handler = handler{}

// enterWait is how long a handshake waits for a new directory to enter the cluster of the peer.
const enterWait = 500 * time.Millisecond

// Hello implements transport.Handler.
func (h handler) Hello(hello *wire.Hello) error {
	if err := h.n.checkPeerRelease(hello); err != nil {
		return err
	}
	select {
	case <-h.n.membership.entered:
	case <-h.n.stopping.Done():
	case <-time.After(enterWait):
	}
	state := h.n.membership.state()
	state.Map = h.n.shards.Map()
	switch err := state.Admit(hello); {
	case errors.Is(err, lifecycle.ErrPeerRemoved):
		return transport.ErrRemoved
	case err != nil:
		return err
	}
	if err := h.n.checkFormat(hello); err != nil {
		return err
	}
	if err := state.CheckRecovered(member.Recovered(hello.Recovered), h.n.engine); err != nil {
		h.n.fail(err)
		return fmt.Errorf("%s runs with data from before a recovery, and stops", h.n.cfg.Name)
	}
	// The peer may have just joined, and the announcement of that map may be lost.
	if threads := h.n.threads.get(); len(threads) > 0 && !state.Knows(hello.Node.ID) {
		threads[0].inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
			w.RefreshMap(now)
		}})
	}
	return nil
}

// Recovered implements transport.Handler.
func (h handler) Recovered(without kv.NodeID) string {
	return string(h.n.membership.lost.Without(without))
}

// Removed implements transport.Handler.
func (h handler) Removed() { h.n.fail(lifecycle.ErrDropped) }

// Receive implements transport.Handler.
func (h handler) Receive(from kv.NodeID, msgs []wire.Message) { h.n.dispatch(from, msgs) }

// Lost implements transport.Handler.
func (h handler) Lost(_ kv.NodeID, msgs []wire.Message) { h.n.lost(msgs) }

// Unreachable implements transport.Handler.
func (h handler) Unreachable(to kv.NodeID) {
	for _, t := range h.n.threads.get() {
		t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) { w.Unreachable(now, to) }})
	}
	if hub := h.n.hub.Load(); hub != nil {
		hub.unreachable(to)
	}
}

// Snapshot implements transport.Handler.
func (h handler) Snapshot(
	_ kv.NodeID, header wire.SnapshotHeader, pairs iter.Seq2[transport.Pair, error],
) error {
	return h.n.snapshots.receive(&header, pairs)
}

// dispatch passes messages to the threads of their shards or requests.
func (n *Node) dispatch(from kv.NodeID, msgs []wire.Message) {
	threads := n.threads.get()
	batches := make([][]wire.Message, len(threads))
	for i := range msgs {
		m := &msgs[i]
		if m.Greeting != nil {
			n.membership.enqueue(from, m.Greeting)
			continue
		}
		n.measured.observeHeartbeat(n.cfg.hooks.clock, from, m)
		if n.statuses.take(from, m) {
			continue
		}
		if len(threads) == 0 {
			n.refuseEarly(from, m)
			continue
		}
		if m.Response != nil && watch.Owns(m.Response.ID) {
			if h := n.hub.Load(); h != nil {
				h.receive(from, m.Response)
			}
			continue
		}
		if m.Heartbeats != nil {
			for i, hears := range worker.Heard(m.Heartbeats, len(threads)) {
				if hears {
					batches[i] = append(batches[i], *m)
				}
			}
			continue
		}
		to := owner(m, len(threads))
		if to < len(threads) {
			if batches[to] == nil {
				batches[to] = make([]wire.Message, 0, len(msgs)-i)
			}
			batches[to] = append(batches[to], *m)
		}
	}
	for i, batch := range batches {
		if len(batch) > 0 {
			t := threads[i]
			t.inbox.putBatched(input{from: from, messages: batch, at: t.clock.now()})
		}
	}
}

// owner returns the index of the thread that handles a message.
func owner(m *wire.Message, count int) int {
	slot := worker.Slot{Count: count}
	switch {
	case m.Raft != nil:
		return slot.Of(m.Raft.Shard)
	case m.Request != nil:
		return slot.Of(m.Request.Shard)
	}
	return worker.Owner(m.Response.ID)
}

// refuseEarly refuses a request while the node does not know its role.
func (n *Node) refuseEarly(from kv.NodeID, m *wire.Message) {
	if m.Request != nil {
		n.transport.Send(from, wire.Message{Response: &wire.Response{
			ID: m.Request.ID, Code: wire.CodeNotLeader,
		}})
	}
}

// send sends messages to a node, which may be this one. The caller may reuse the slice.
func (n *Node) send(to kv.NodeID, msgs []wire.Message) {
	if to == n.self.ID {
		n.dispatch(to, msgs)
		return
	}
	if dropped := n.transport.Send(to, msgs...); dropped > 0 {
		n.measured.observeDropped(msgs[len(msgs)-dropped:])
		n.lost(msgs[len(msgs)-dropped:])
		n.refuseLost(to, msgs[len(msgs)-dropped:])
	}
}

// refuseLost sends short errors instead of results of reads for which the connection's
// queue had no room. Otherwise the callers would read again, and make it worse. Only
// reads can be refused like this: they have no effect.
func (n *Node) refuseLost(to kv.NodeID, msgs []wire.Message) {
	for i := range msgs {
		answer := msgs[i].Response
		if answer == nil || answer.Range == nil {
			continue
		}
		n.transport.Send(to, transport.Refusal(answer))
	}
}

// lost reports requests that never left this node to their senders.
func (n *Node) lost(msgs []wire.Message) {
	threads := n.threads.get()
	for i := range msgs {
		m := &msgs[i]
		if m.Request == nil {
			continue
		}
		if ownsStatus(m.Request.ID) {
			n.statuses.end(m.Request.ID, nil)
			continue
		}
		if h := n.hub.Load(); h != nil && watch.Owns(m.Request.ID) {
			h.lost(m.Request)
			continue
		}
		if at := worker.Owner(m.Request.ID); at < len(threads) {
			kept := *m
			threads[at].inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
				w.Lost(now, &kept)
			}})
		}
	}
}
