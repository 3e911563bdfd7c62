package transport

import (
	"context"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// queues has the messages that wait for a peer. Heartbeats and other urgent messages have a queue
// and a connection of their own: on a slow link, one large append can take longer than an election
// timeout. Their queue is closed while there is no such connection.
type queues struct {
	queue, heartbeats *queue
}

func newQueues(l Limits) queues {
	q := queues{queue: newQueue(l), heartbeats: newQueue(l)}
	q.heartbeats.close()
	return q
}

// put adds messages up to the first that does not fit. It returns how many it has added.
func (p *peer) put(msgs []wire.Message) (added int) {
	for added < len(msgs) {
		run, apart := leadingRun(msgs[added:]), 0
		if isUrgent(&run[0]) {
			apart = p.putUrgent(run)
		}
		if apart < len(run) {
			if n := apart + p.queue.put(run[apart:]); n < len(run) {
				return added + n
			}
		}
		added += len(run)
	}
	return added
}

// putUrgent uses the heartbeat queue only while the main connection is in a write that
// makes progress. Heartbeats must not bypass a stuck write: a leader that can't send
// entries has to lose leadership.
func (p *peer) putUrgent(msgs []wire.Message) (added int) {
	p.mu.Lock()
	out := p.out
	p.mu.Unlock()
	if out != nil && out.isAdvancing() {
		added = p.heartbeats.put(msgs)
	}
	if !p.heartbeats.isOpen() {
		p.heartbeats.wake() // so that a connection is made
	}
	return added
}

// leadingRun returns the longest prefix of msgs that is all urgent, or has none that is.
func leadingRun(msgs []wire.Message) []wire.Message {
	first := isUrgent(&msgs[0])
	end := slices.IndexFunc(msgs, func(m wire.Message) bool { return isUrgent(&m) != first })
	if end < 0 {
		return msgs
	}
	return msgs[:end]
}

// isUrgent reports whether a message is short, and its timeout too. On a saturated link, followers
// would otherwise send their reads to the leader, the planner would miss the nodes' status, and
// their views of the users would expire.
func isUrgent(m *wire.Message) bool {
	switch {
	case m.Raft != nil:
		return slices.Contains(urgentKinds, m.Raft.Msg.GetType())
	case m.Request != nil:
		q := m.Request
		return q.Status != nil && q.Status.Topic == "" || q.Record != nil && !q.Record.Replace
	case m.Response != nil:
		st, record := m.Response.Status, m.Response.Record
		return st != nil && st.Topic == "" && len(st.Data) <= urgentBytesMax ||
			record != nil && len(record.Data) <= urgentBytesMax
	}
	return m.Heartbeats != nil
}

var urgentKinds = []raftpb.MessageType{
	raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgReadIndex, raftpb.MsgReadIndexResp,
}

const urgentBytesMax = 16 << 10

// sendHeartbeats dials the heartbeat connection on first use and maintains it until ctx ends.
func (p *peer) sendHeartbeats(ctx context.Context, address string) {
	for retry := (backoff{timing: p.t.opts.Timing}); ; retry.wait(ctx, nil) {
		select {
		case <-ctx.Done():
			return
		case <-p.heartbeats.ready:
		}
		c, err := p.t.dial(ctx, p, address, p.t.opts.Timing.Handshake)
		if err == nil {
			c, err = p.t.handshake(ctx, c, p, wire.Hello{Purpose: wire.ForHeartbeats})
		}
		if err == nil {
			err = p.sendHeartbeatsOn(ctx, c)
		}
		p.t.log.Debug("no connection for heartbeats", "peer", p.id, "cause", err)
	}
}

// sendHeartbeatsOn sends heartbeats until the connection fails or ctx ends, and releases it.
func (p *peer) sendHeartbeatsOn(ctx context.Context, c *conn) error {
	var running sync.WaitGroup
	defer p.t.release(c)
	defer running.Wait()
	defer context.AfterFunc(ctx, c.close)()
	running.Go(c.keepAlive)
	running.Go(c.readUntilClosed)

	p.heartbeats.reopen()
	defer func() { p.reportLost(p.heartbeats.close()) }()
	return p.sendQueued(c, p.heartbeats, nil)
}
