package sim

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// monitor runs the health.Monitor of a process, in a Cluster with Options.Health.
type monitor struct {
	node  *node
	core  *health.Monitor
	found health.Findings
	clock health.Clock
	// probes has those that are not answered, by the ID of their request.
	probes map[uint64]health.Probe
	lastID uint64
}

const healthTopic = "health"

func (n *node) startMonitor() {
	if d := n.c.driven; d == nil || !d.options.Health {
		return
	}
	n.monitor = &monitor{
		node: n, core: health.NewMonitor(n.now(), n.id), probes: map[uint64]health.Probe{},
		lastID: uint64(n.boot) << 32,
	}
	n.monitor.clock.SetVoters(n.id, n.c.order)
	n.monitor.tick()
}

func (m *monitor) tick() {
	if m.core.Tick(m.node.now()) {
		m.round()
	}
	m.node.whenRunning(health.TickInterval, m.tick)
}

// wallStart is the true time at which a cluster is made, in Unix nanoseconds.
const wallStart = 1_800_000_000e9

func (m *monitor) readClock() (wall int64) {
	wall = wallStart + int64(m.node.c.now) + int64(m.node.wallOffset)
	m.clock.Read(m.node.now(), wall)
	return wall
}

// facts returns what the node reports now.
func (m *monitor) facts() health.Facts {
	facts := m.core.Facts()
	facts.Wall = m.readClock()
	facts.Crashed = m.node.boot > 1 // no simulated process stops in order
	for _, t := range m.node.threads {
		t.worker.Comparisons().State().AddTo(&facts.Data)
	}
	return facts
}

func (m *monitor) round() {
	n, in := m.node, m.measure()
	for _, p := range m.core.Round(n.now(), in) {
		m.lastID++
		m.probes[m.lastID] = p
		req := &wire.Request{ID: m.lastID}
		req.Status = &wire.StatusRequest{Topic: healthTopic, Query: p.Padding()}
		n.c.network.send(n, nil, p.To, wire.Message{Request: req})
	}
	known := m.core.Cluster(in, m.facts())
	m.clock.Round(known)
	n.timers.SetSync(known.SlowestSync())
	m.found = health.Find(known)
	for _, t := range n.threads {
		t.post(input{call: func(wire.Instant) { t.worker.Replicas().SetFindings(m.found) }})
	}
}

func (m *monitor) measure() *health.Measured {
	n, c := m.node, m.node.c
	in := &health.Measured{Election: n.timers.Election(), Room: n.disk.room}
	in.Disks[health.LogDisk] = n.disk.measure()
	for _, id := range c.order {
		in.Members = append(in.Members, health.Member{
			Node: id, Name: id.String(),
			Connected: c.nodes[id].state != down && !c.driven.cut[link{n.id, id}],
		})
	}
	return in
}

// measure returns the writes since its last call. It makes an idle disk write.
func (d *disk) measure() health.Writes {
	w := health.Writes{Mean: d.took, Longest: d.took}
	if d.busy {
		w.Waiting = time.Duration(d.node.c.now - d.began)
	} else if d.took == 0 {
		d.submit(job{})
	}
	d.took = 0
	return w
}

// takes handles a probe or its answer, and reports whether the message is one. m may be nil.
func (m *monitor) takes(from kv.NodeID, msg *wire.Message) bool {
	switch {
	case m == nil:
		return false
	case msg.Request != nil && msg.Request.Status != nil:
		data, err := json.Marshal(m.facts())
		m.node.c.must(err)
		resp := &wire.Response{ID: msg.Request.ID}
		resp.Status = &wire.StatusResponse{Topic: healthTopic, Data: data}
		m.node.c.network.send(m.node, nil, from, wire.Message{Response: resp})
	case msg.Response != nil && msg.Response.Status != nil:
		if p, ok := m.probes[msg.Response.ID]; ok {
			delete(m.probes, msg.Response.ID)
			var facts health.Facts
			m.node.c.must(json.Unmarshal(msg.Response.Status.Data, &facts))
			m.core.Answered(m.node.now(), p, &facts)
			m.readClock()
			m.clock.Answered(from, p.SentAt, m.node.now(), facts.Wall)
		}
	default:
		return false
	}
	return true
}

// stopForOldCopy is deferred by a thread. It ends a node whose replica has found signs of an old
// copy, and tells the peers that it reaches. Any other panic goes on.
func (m *monitor) stopForOldCopy() {
	n, reason := m.node, recover()
	f := health.Failure{Node: n.id, Started: m.core.Facts().Started}
	switch err, _ := reason.(error); {
	case reason == nil:
		return
	case errors.Is(err, replica.ErrOldCopy):
		f.Reason = health.OldCopy
	case errors.Is(err, replica.ErrDiverged):
		f.Reason = health.OtherHistory
	default:
		panic(reason)
	}
	for _, id := range n.c.order {
		if peer := n.c.nodes[id]; peer.serves() && !n.c.driven.cut[link{n.id, id}] {
			peer.monitor.core.Failed(f)
		}
	}
	n.crash(100)
}

// Status returns the part of a node's status that says what works. The node must serve, in a
// cluster with Options.Health.
func (n *Node) Status() kv.Status {
	return kv.Status{
		Node: n.ID, Name: n.ID.String(), Ready: true,
		Shards: n.Worker().Replicas().Status(), Findings: n.n.monitor.found,
	}
}
