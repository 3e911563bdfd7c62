package sim

import (
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Node is a node of a Cluster: its directory, and its process while it runs.
type Node struct {
	ID     kv.NodeID
	n      *node
	driven *Cluster
}

// Others returns all nodes except some.
func (d *Cluster) Others(but ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(d.Nodes), func(n *Node) bool {
		return slices.Contains(but, n)
	})
}

// Start starts the process with its directory.
func (n *Node) Start() { n.n.start() }

// Runs reports whether the process runs.
func (n *Node) Runs() bool { return n.n.state != down }

// Serves reports whether the process has workers, which it starts once it knows its
// role.
func (n *Node) Serves() bool { return n.n.serves() }

// Crash is a power loss: unsynced writes to files are lost, and some of the engine's
// last commits.
func (n *Node) Crash() { n.n.crash(0) }

// Kill ends the process as kill -9 does: all writes to files survive.
func (n *Node) Kill() { n.n.crash(100) }

// CrashAfter makes the node lose power after this many effects: messages, replies, and
// steps of its disk.
func (n *Node) CrashAfter(effects int) { n.n.crashAfter = effects }

// StopClock stops the node's clock for a time, as a hypervisor does that pauses the machine.
func (n *Node) StopClock(d time.Duration) { n.n.clock.stop(n.n.c.now, n.n.c.now+Time(d)) }

// SetWallClock sets how far the node's wall clock is ahead of the true time.
func (n *Node) SetWallClock(ahead time.Duration) { n.n.wallOffset = ahead }

// Wipe ends the process, and deletes the directory.
func (n *Node) Wipe() {
	if n.Runs() {
		n.n.stop()
	}
	n.n.format()
	n.n.wiped = true
}

// Directory is all data that a node has stored.
type Directory struct{ store }

// Directory returns the node's directory. The process must not run.
func (n *Node) Directory() Directory { return Directory{n.n.store} }

// SetDirectory replaces the node's directory. The process must not run.
func (n *Node) SetDirectory(d Directory) { n.n.store = d.store }

// Recover is `miruvor recover` on the node's directory. No process must run, and the other nodes
// never start again.
func (n *Node) Recover() {
	c := n.driven.c
	c.growth.id++
	c.forgetTerms()
	c.must(n.n.stopped().Recover(c.growth.id))
}

// Check fails if `miruvor check` finds a problem in the directory. The process must not run.
func (n *Node) Check() { n.n.check() }

// Knows reports whether the node knows which directory another one has. Both must run.
func (n *Node) Knows(other *Node) bool { return n.n.knows(other.n) }

// Incarnation returns that of the node's replicas. The node must serve.
func (n *Node) Incarnation() kv.Incarnation { return n.n.member.Identity().ReplicaIncarnation() }

// Pause stops the process, but not its clock. Messages to it wait.
func (n *Node) Pause() { n.n.suspended = true }

// PauseAfterPass pauses the process after the next pass of its worker that has effects,
// before they are carried out.
func (n *Node) PauseAfterPass() { n.n.suspends = true }

// Resume lets a paused process go on.
func (n *Node) Resume() {
	n.n.suspended = false
	later := n.n.later
	n.n.later = nil
	for _, do := range later {
		n.n.after(0, do)
	}
}

// StallDisk stops the node's log writes until it is called with false.
func (n *Node) StallDisk(stalled bool) { n.n.disk.stalled = stalled }

// SetRoom sets the free space of the node's disk, until its process ends.
func (n *Node) SetRoom(room health.Room) { n.n.setRoom(room) }

// SlowDisk sets the time that a sync of the log takes.
func (n *Node) SlowDisk(takes time.Duration) { n.n.disk.syncTakes = takes }

// SlowFlush delays the flushes after which the node opens new shards.
func (n *Node) SlowFlush(takes time.Duration) { n.n.disk.flushTakes = takes }

// Saving reports whether the log has pending writes.
func (n *Node) Saving() bool { return n.n.disk.busy || len(n.n.disk.queue) > 0 }

// Flush makes the engine durable, and truncates the log.
func (n *Node) Flush() {
	if err := n.n.engine.Flush(); err != nil {
		n.driven.c.failf("%v: flush: %w", n.ID, err)
	}
	n.Truncate()
}

// Truncate truncates the log.
func (n *Node) Truncate() {
	if err := n.Worker().Replicas().TruncateLogs(); err != nil {
		n.driven.c.failf("%v: truncate: %w", n.ID, err)
	}
}

// Worker returns the node's worker, nil if it has none.
func (n *Node) Worker() *worker.Worker {
	if !n.Serves() {
		return nil
	}
	return n.n.threads[0].worker
}

// Replica returns the node's replica of a shard, nil if there is none.
func (n *Node) Replica(shard kv.ShardID) *replica.Replica {
	if !n.Serves() {
		return nil
	}
	return n.Worker().Replica(shard)
}

// Map returns the node's shard map. The node must serve.
func (n *Node) Map() *placement.Map { return n.n.shards.Map() }

// System returns the last state of the system shard that the process has heard of.
func (n *Node) System() *worker.SystemState { return &n.n.system }

// Engine returns the storage engine.
func (n *Node) Engine() engine.Engine { return n.n.engine }

// Log returns the node's log.
func (n *Node) Log() *raftlog.Log { return n.n.log }

// FS returns the file system, with the log in LogDir.
func (n *Node) FS() *vfs.MemFS { return n.n.fs }

// LogDir is the directory of the log.
const LogDir = logDir

// Now returns the node's own time.
func (n *Node) Now() wire.Instant { return n.n.now() }

// Submit hands a request to the node's worker. The reply comes to Options.Replied.
func (n *Node) Submit(req worker.Request) {
	if !n.Serves() {
		n.driven.c.failf("%v does not serve", n.ID)
	}
	t := n.n.threads[0]
	t.post(input{call: func(now wire.Instant) { t.submit(now, req) }})
}

// Receiver is a client that watches.
type Receiver interface {
	// Begun is called when a watch has begun, or with the reason why it has not.
	Begun(id kv.WatchID, err error)
	Deliver(d watch.Delivery)
}

// Stream is a stream of watches on a node.
type Stream struct {
	hub *hub
	id  watch.StreamID
}

// Watch opens a stream with one watch.
func (n *Node) Watch(r Receiver, req kv.WatchRequest) Stream {
	return n.WatchIn(kv.DefaultTenant, r, req)
}

// WatchIn is Watch in a tenant.
func (n *Node) WatchIn(tenant kv.ShardID, r Receiver, req kv.WatchRequest) Stream {
	h := n.n.hub
	s := Stream{h, h.open(tenant, r)}
	h.post(func(now wire.Instant) { h.machine.Add(now, s.id, 1, req) })
	return s
}

// Progress requests a progress notification.
func (s Stream) Progress() {
	s.hub.post(func(now wire.Instant) { s.hub.machine.Progress(now, s.id) })
}

// Consumed tells the node how many bytes the receiver has consumed.
func (s Stream) Consumed(bytes int) {
	s.hub.post(func(now wire.Instant) { s.hub.machine.Consumed(now, s.id, bytes) })
}

// Close ends the stream.
func (s Stream) Close() {
	delete(s.hub.receivers, s.id)
	s.hub.post(func(now wire.Instant) { s.hub.machine.Close(now, s.id) })
}

// engineDir is where Pebble has its files.
const engineDir = "engine"

// openEngine opens Pebble. The engine in memory is always open.
func (n *node) openEngine() {
	if d := n.c.driven; d == nil || !d.options.Pebble {
		return
	}
	var err error
	n.engine, err = pebble.Open(engineDir, pebble.Options{
		FS: n.fs, MemtableBytes: 64 << 10, CacheBytes: 1 << 20,
	})
	if err != nil {
		n.c.failf("%v: open the engine: %w", n.id, err)
	}
}

// closeEngine closes Pebble. It may still write then, but to files that are no longer
// used.
func (n *node) closeEngine() {
	if e, ok := n.engine.(*pebble.Engine); ok {
		n.engine = nil
		if err := e.Close(); err != nil {
			n.c.failf("%v: close the engine: %w", n.id, err)
		}
	}
}

// countEffect counts an effect of the process, and crashes it after the last one that
// CrashAfter allowed.
func (n *node) countEffect() {
	if n.crashAfter > 0 {
		if n.crashAfter--; n.crashAfter == 0 {
			n.crash(n.c.faults.unsyncedPercent())
		}
	}
}

// suspendsAfter suspends the process between a pass and its effects, if PauseAfterPass
// asked for that.
func (n *node) suspendsAfter(eff *worker.Effects) bool {
	idle := len(eff.Sends)+len(eff.Saves)+len(eff.Streams)+len(eff.Replies) == 0
	if !n.suspends || idle {
		return false
	}
	n.suspends, n.suspended = false, true
	return true
}
