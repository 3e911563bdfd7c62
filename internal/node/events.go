package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/eventlog"
)

const eventsTopic = "events"

// KeepEvents opens a log in the node's directory, and runs it until the node stops. It must not be
// called after Stop.
func (n *Node) KeepEvents(events *eventlog.Log) {
	if err := events.Open(eventPeers{n}, n.dir.Events()); err != nil {
		n.log.Warn("the file of events can't be read, so they are kept in memory", event.Node,
			"err", err)
	}
	n.monitor.crashed.Store(events.Crashed())
	n.Answer(eventsTopic, events.Answer)
	n.running.Go(func() { events.Run(n.stopping) })
}

// eventPeers implements eventlog.Cluster.
type eventPeers struct{ *Node }

// Peers implements eventlog.Cluster.
func (p eventPeers) Peers() (ids []kv.NodeID) {
	for _, node := range p.nodes() {
		if node.ID != p.self.ID {
			ids = append(ids, node.ID)
		}
	}
	return ids
}

// NodeName implements eventlog.Cluster. It also knows the nodes that have left.
func (p eventPeers) NodeName(id kv.NodeID) string {
	if node := p.shards.Map().Node(id); node != nil && node.Name != "" {
		return node.Name
	}
	return p.Node.NodeName(id)
}

// TenantName implements eventlog.Cluster.
func (p eventPeers) TenantName(id kv.ShardID) string { return p.shards.Map().TenantName(id) }

// Ask implements eventlog.Cluster.
func (p eventPeers) Ask(ctx context.Context, node kv.NodeID, query []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.cfg.Timers.Beyond(statusTimeout), errSilent)
	defer cancel()
	return p.askTopic(ctx, node, &wire.StatusRequest{Topic: eventsTopic, Query: query})
}

// Now implements eventlog.Cluster.
func (p eventPeers) Now() (time.Time, bool) {
	now, trust := p.Time()
	return now, trust == health.Corrected
}

// logFindings makes events of the findings that begin and end.
func (r *resources) logFindings(begun, ended health.Findings) {
	for _, f := range ended {
		switch {
		case f.Kind != health.NodeDown:
			r.log.Info(string(f.Kind)+" ends", r.marksOf(f)...)
		case slices.ContainsFunc(r.nodes(), func(n wire.Node) bool { return n.ID == f.Node }):
			// A node that is no member any more was removed, and is not back.
			r.log.Info("a node is back", r.marksOf(f)...)
		}
	}
	for _, f := range begun {
		text := string(f.Kind) + " begins"
		if f.Kind == health.NodeDown {
			text = "a node is down"
		}
		level := slog.LevelInfo
		if verdict.IsTrouble(f) {
			level = slog.LevelWarn
		}
		r.log.Log(r.stopping, level, text,
			append(r.marksOf(f), "cause", f.Cause, "remedy", f.Remedy)...)
	}
}

func (r *resources) marksOf(f kv.Finding) []any {
	kind := event.Finding
	if f.Kind == health.NodeDown {
		kind = event.Node
	}
	marks := []any{
		kind, event.About(f.Node), event.Subject(f.Kind, f.Node, f.Peer), "finding", f.Kind,
	}
	if f.Peer != 0 {
		marks = append(marks, "peer", r.NodeName(f.Peer))
	}
	if f.Shard != nil {
		marks = append(marks, "shard", *f.Shard)
	}
	return marks
}
