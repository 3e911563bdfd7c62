package replica

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// cluster is the replicas of one shard, without workers. The test plays everything around
// them: time, the network, the disks, the oracle and all other shards. So it can give
// answers that a real oracle or shard gives only in rare races. Tests of whole nodes
// belong in package scenarios.
type cluster struct {
	t     *testing.T
	shard placement.Shard
	cfg   Config
	now   wire.Instant
	nodes []*testNode
	// messages are the messages in transit, in the order sent.
	messages []message
	streams  []stream
	// support says which features the replicas may use.
	// cut has the cut links, held the types of messages that stay in transit.
	cut  map[[2]kv.NodeID]bool
	held map[raftpb.MessageType]bool
	// events are what happened since the last command.
	events []string
}

// testNode is a node of the cluster.
type testNode struct {
	c       *cluster
	id      kv.NodeID
	inc     kv.Incarnation
	fs      *vfs.MemFS
	engine  *memory.Engine
	log     *raftlog.Log
	replica *Replica
	// saves wait for the disk; a slow disk writes them only on command.
	saves []Save
	slow  bool
	// reservations are the replica's requests to the oracle.
	reservations []Reservation
	// attaches are the replica's requests to the system shard.
	attaches []Attach
	// asks are the replica's requests to other shards.
	asks  []Ask
	shown string
	// kept is an old directory that was set aside: inc, fs and engine.
	kept *testNode
}

type message struct {
	from, to kv.NodeID
	data     []byte
	msg      *wire.Raft
}

type stream struct {
	from *testNode
	Stream
}

func newCluster(t *testing.T, nodes int, bounds Bounds, mode ReadMode) *cluster {
	return startCluster(t, nodes, Config{Bounds: bounds, ReadMode: mode})
}

func startCluster(t *testing.T, nodes int, cfg Config) *cluster {
	cfg.Shard, cfg.Timing, cfg.Logger = 1, DefaultTiming(), slog.New(slog.DiscardHandler)
	c := &cluster{
		t: t, now: wire.Instant(1000 * time.Second),
		shard: placement.Shard{ID: 1, Epoch: 1},
		cut:   map[[2]kv.NodeID]bool{}, held: map[raftpb.MessageType]bool{},
		cfg: cfg,
	}
	for i := range nodes {
		c.shard.Nodes = append(c.shard.Nodes, kv.NodeID(i+1))
	}
	for _, id := range c.shard.Nodes {
		s := &testNode{c: c, id: id}
		c.nodes = append(c.nodes, s)
		s.format(0)
		b := s.engine.NewBatch()
		c.must(Bootstrap(b, placement.NewDescriptor(c.shard)))
		c.must(b.Commit())
		c.must(s.engine.Flush())
		s.open(false)
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) sayf(format string, args ...any) {
	c.events = append(c.events, fmt.Sprintf(format, args...))
}

func (c *cluster) node(id kv.NodeID) *testNode { return c.nodes[id-1] }

// close closes the logs.
func (c *cluster) close() {
	for _, s := range c.nodes {
		if s.log != nil {
			c.must(s.log.Close())
		}
	}
}

// format gives the node an empty disk.
func (s *testNode) format(inc kv.Incarnation) {
	s.inc, s.fs, s.engine = inc, vfs.NewCrashableMem(), memory.New()
	s.openLog()
}

func (s *testNode) openLog() {
	var err error
	s.log, err = raftlog.Open(raftlog.Options{
		FS: s.fs, Dir: "log", SegmentBytes: 64 << 10, Salt: uint64(s.id), Logger: s.c.cfg.Logger,
	})
	s.c.must(err)
}

func (s *testNode) config(restarted bool) Config {
	cfg := s.c.cfg
	cfg.Node, cfg.Incarnation, cfg.Restarted = s.id, s.inc, restarted
	cfg.Engine, cfg.Log = s.engine, s.log.Group(cfg.Shard)
	return cfg
}

func (s *testNode) open(restarted bool) {
	cfg := s.config(restarted)
	rec, err := Recover(cfg)
	s.c.must(err)
	if rec != nil {
		s.c.must(s.log.Append([]raftlog.Record{*rec}))
		s.c.must(s.log.Sync())
	}
	s.replica, err = Open(cfg, s.c.now)
	s.c.must(err)
}

// crash ends the process, and drops unsynced data.
func (s *testNode) crash() {
	s.fs = s.fs.CrashClone(vfs.CrashCloneCfg{})
	s.engine = s.engine.Crash(rand.New(rand.NewPCG(1, uint64(s.id))))
	s.replica, s.log = nil, nil
	s.saves, s.reservations, s.attaches, s.shown = nil, nil, nil, ""
}

// pass does a worker's pass after inputs.
func (s *testNode) pass(out *Output) {
	for busy := true; busy; {
		own := s.replica.revisions.AssignOwn(s.c.now, out)
		busy = s.replica.Ready(s.c.now, out)
		busy = s.replica.Work(s.c.now, out) || busy
		busy = s.replica.CopyHistory(out) || busy
		if !own {
			s.ask()
		}
		if out.Batch != nil {
			s.c.must(out.Batch.Commit())
			out.Batch = nil
		}
		if busy {
			s.replica.Committed(s.c.now, out)
		}
		s.role()
		s.take(out)
	}
}

// take moves the replica's output to the cluster's queues, for the story.
func (s *testNode) take(out *Output) {
	for i := range out.Answers {
		s.c.sayf("%v answers %s", s.id, showAnswer(&out.Answers[i].Response))
	}
	for _, snd := range out.Sends {
		data := wire.AppendMessage(nil, &snd.Message)
		m, _, err := wire.DecodeMessage(data)
		s.c.must(err)
		s.c.messages = append(s.c.messages, message{s.id, snd.To, data, m.Raft})
	}
	for _, st := range out.Streams {
		s.c.sayf("%v begins a snapshot for %v at index %d", s.id, st.To,
			st.Header.Msg.GetSnapshot().GetMetadata().GetIndex())
		s.c.streams = append(s.c.streams, stream{s, st})
	}
	for _, at := range out.Attaches {
		s.c.sayf("%v asks to attach lease %d", s.id, at.ID)
		s.attaches = append(s.attaches, at)
	}
	for _, ask := range out.Asks {
		s.c.sayf("%v %s", s.id, showAsk(&ask))
		s.asks = append(s.asks, ask)
	}
	s.saves = append(s.saves, out.Saves...)
	*out = Output{}
}

// ask sends the replica's requests to the oracle.
func (s *testNode) ask() {
	for _, ok := s.replica.revisions.Needs(); ok; _, ok = s.replica.revisions.Needs() {
		t := s.replica.revisions.Reserve(s.c.now)
		s.reservations = append(s.reservations, t)
		if t.Count() == 0 {
			s.c.sayf("%v asks for the last revision", s.id)
			continue
		}
		s.c.sayf("%v asks for revisions: %d", s.id, t.Count())
	}
}

// role prints a change of the replica's role.
func (s *testNode) role() {
	r := s.replica
	shown := "follows"
	switch {
	case r.role.serving:
		shown = "leads and serves"
	case r.role.leader:
		shown = "leads"
	}
	if shown != "follows" {
		shown += fmt.Sprintf(" in term %d", r.role.term)
	}
	if s.shown != shown && (s.shown != "" || shown != "follows") {
		s.c.sayf("%v %s", s.id, shown)
	}
	s.shown = shown
}

// input runs f on a node that is up, and then a pass.
func (s *testNode) input(f func(r *Replica, out *Output)) {
	if s.replica == nil {
		return
	}
	var out Output
	f(s.replica, &out)
	s.pass(&out)
}

// install is the first half of a save with a snapshot.
func (s *testNode) install() {
	for i := range s.saves {
		if in := s.saves[i].Install; in != nil {
			s.c.must(in.Commit())
			s.saves[i].Install = nil
		}
	}
}

// save writes the oldest save to the disk.
func (s *testNode) save() {
	sv := s.saves[0]
	if sv.Install != nil {
		s.c.must(sv.Install.Commit())
	}
	s.saves = s.saves[1:]
	s.c.must(s.log.Append([]raftlog.Record{sv.Record}))
	s.c.must(s.log.Sync())
	s.input(func(r *Replica, out *Output) { r.Saved(s.c.now, out) })
}

// deliver delivers a message to its node.
func (c *cluster) deliver(p message) {
	s := c.node(p.to)
	switch {
	case c.cut[[2]kv.NodeID{p.from, p.to}]:
	case s.replica != nil && kv.ReplicaID(p.msg.Msg.GetTo()) == s.replica.ID():
		s.input(func(r *Replica, _ *Output) { r.Receive(c.now, p.from, p.msg) })
	case s.replica == nil && s.log != nil && p.msg.Msg.GetType() == raftpb.MsgApp:
		c.nothing(p)
	}
}

// nothing answers for a node without a replica, as a worker does.
func (c *cluster) nothing(p message) {
	m := p.msg.Msg
	c.messages = append(c.messages, message{p.to, p.from, nil, &wire.Raft{
		Shard: 1, Msg: &raftpb.Message{
			Type: raftpb.MsgAppResp.Enum(), From: m.To, To: m.From, Term: m.Term,
			Index: m.Index, Reject: new(true), RejectHint: new(uint64(0)), LogTerm: new(uint64(0)),
		},
	}})
}

// settle runs disks and network until nothing is left to do.
func (c *cluster) settle() {
	for range 10_000 {
		if !c.saveOne() && !c.deliverOne() {
			return
		}
	}
	c.t.Fatal("the cluster does not come to rest")
}

func (c *cluster) saveOne() bool {
	for _, s := range c.nodes {
		if s.replica != nil && !s.slow && len(s.saves) > 0 {
			s.save()
			return true
		}
	}
	return false
}

func (c *cluster) deliverOne() bool {
	for i, p := range c.messages {
		if !c.held[p.msg.Msg.GetType()] {
			c.messages = slices.Delete(c.messages, i, i+1)
			c.deliver(p)
			return true
		}
	}
	return false
}

// wait lets time pass, with ticks on all nodes.
func (c *cluster) wait(d time.Duration) {
	const tick = 50 * time.Millisecond
	for ; d >= tick; d -= tick {
		c.now += wire.Instant(tick)
		for _, s := range c.nodes {
			s.input(func(r *Replica, out *Output) {
				if r.Tick(c.now, out); !r.role.leader {
					r.CountKeys() // or it is not offered the leadership
				}
			})
		}
		c.settle()
	}
	c.now += wire.Instant(d)
}

// carry delivers the oldest snapshot to its receiver.
func (c *cluster) carry() {
	st := c.streams[0]
	c.streams = c.streams[1:]
	to := c.node(st.To)
	desc, err := placement.DecodeDescriptor(st.Header.Descriptor)
	c.must(err)
	in := c.gather(to.engine, &st.Stream)
	if to.replica == nil {
		to.replica, err = Create(to.config(false), desc)
		c.must(err)
	}
	to.input(func(r *Replica, _ *Output) { r.snapshots.Install(c.now, &st.Header, in) })
	c.sent(st, true)
}

func (c *cluster) sent(st stream, ok bool) {
	c.must(st.View.Close())
	st.from.input(func(r *Replica, _ *Output) { r.snapshots.Sent(&st.Header, ok) })
}

func (c *cluster) gather(e engine.Engine, st *Stream) engine.Ingest {
	var spans []engine.Span
	for _, s := range keyspace.Spans(1, st.Range) {
		spans = append(spans, engine.Span{Start: s.Start, End: s.End})
	}
	in, err := e.NewIngest(spans)
	c.must(err)
	for _, s := range spans {
		it, err := st.View.NewIter(s.Start, s.End)
		c.must(err)
		for ok := it.First(); ok; ok = it.Next() {
			c.must(in.Add(it.Key(), it.Value()))
		}
		c.must(it.Close())
	}
	return in
}
