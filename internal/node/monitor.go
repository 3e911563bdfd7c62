package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/sched"
)

// healthTopic asks a node for its health.Facts.
const healthTopic = "health"

// monitor runs the node's health.Monitor. It waits for no worker and no disk.
type monitor struct {
	node *Node
	// peerBytes has what the node had exchanged with its peers at the last round.
	peerBytes atomic.Uint64
	// crashed is health.Facts.Crashed.
	crashed atomic.Bool

	mu   sync.Mutex // guards the fields below
	core *health.Monitor
}

// findings has the result of the monitor's last round.
type findings struct {
	found atomic.Pointer[health.Findings]
	// delays is for the planner. It is nil before the first round.
	delays atomic.Pointer[health.Delays]
}

// Findings returns the faults of all nodes, as this one knows them. It does not block.
func (f *findings) Findings() health.Findings {
	if found := f.found.Load(); found != nil {
		return *found
	}
	return nil
}

// open makes the monitor answer, once the node has its ID.
func (m *monitor) open() {
	m.core = health.NewMonitor(m.node.cfg.hooks.clock(), m.node.self.ID)
	m.node.Answer(healthTopic, m.answer)
	m.node.Answer(failureTopic, m.takeFailure)
}

// facts returns what the node reports now.
func (m *monitor) facts() health.Facts {
	m.mu.Lock()
	facts := m.core.Facts()
	m.mu.Unlock()
	_, facts.Wall = m.node.wall.read()
	facts.Crashed, facts.Unwritable = m.crashed.Load(), m.node.disks.unwritable()
	facts.FullOfKeys = m.node.space.longKeys.isFull.Load()
	facts.Backup = m.node.backups.Job()
	facts.Data = m.node.comparer.dataFacts()
	facts.Saturated = m.node.mapKeeper.rebalancer.saturated()
	return facts
}

func (m *monitor) answer([]byte) []byte {
	data, err := json.Marshal(m.facts())
	if err != nil {
		panic(err) // a struct of numbers and strings always has a JSON form
	}
	return data
}

// run makes rounds until the node stops.
func (m *monitor) run() {
	for sched.AwaitBeat(m.node.stopping, health.TickInterval) {
		if !m.tick() {
			continue
		}
		in := m.measure()
		m.mu.Lock()
		probes := m.core.Round(m.node.cfg.hooks.clock(), in)
		m.mu.Unlock()
		for _, p := range probes {
			m.node.running.Go(func() { m.probe(p) })
		}
		m.publish(in)
	}
}

func (m *monitor) tick() (roundDue bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Puts are refused by the findings, and a disk can't wait a second for them.
	return m.core.Tick(m.node.cfg.hooks.clock()) || m.core.Facts().Room != m.node.space.room()
}

func (m *monitor) measure() *health.Measured {
	n := m.node
	in := &health.Measured{
		Election: n.cfg.Timers.Election(), Members: m.members(), Room: n.space.room(),
	}
	log := health.Writes{Waiting: n.writer.Busy()}
	log.Mean, log.Longest = n.writer.TakeSmallSyncs()
	in.Disks[health.LogDisk] = n.disks.log.measure(log)
	in.Disks[health.EngineDisk] = n.disks.engine.measure(health.Writes{})
	for _, t := range n.threads.get() {
		if n.cause() == nil { // else the workers may have ended
			in.Stuck = max(in.Stuck, t.sincePass())
		}
	}
	return in
}

// busyBytes is what passes a node's link in a round at least if it is saturated. Below that, a
// longer round trip has another cause, such as a changed route.
const busyBytes = 64 << 10

func (m *monitor) members() (members []health.Member) {
	n, state := m.node, m.node.membership.state()
	links, passed := map[kv.NodeID]transport.PeerStatus{}, uint64(0)
	for _, p := range n.transport.Peers() {
		links[p.Node.ID], passed = p, passed+p.Counters.BytesSent+p.Counters.BytesReceived
	}
	isBusy := int64(passed-m.peerBytes.Swap(passed))+n.calls.readBytes() >= busyBytes
	for _, node := range n.nodes() {
		if node.ID != n.self.ID && !state.Founding.Exists() {
			continue // they are no peers yet
		}
		link := links[node.ID]
		member := health.Member{
			Node: node.ID, Name: kv.NodeName(node.ID, node.Name),
			Connected: link.Connected, Relayed: link.Via != 0, Connects: link.Counters.Connects,
			Stalls: link.Stalls,
		}
		packets := n.transport.Packets(node.ID)
		member.Sent, member.Lost = packets.Sent, packets.Lost
		member.Queued = packets.Queued && isBusy
		members = append(members, member)
	}
	return members
}

// probe sends a probe, and passes on its answer.
func (m *monitor) probe(p health.Probe) {
	n := m.node
	ctx, cancel := context.WithTimeout(n.stopping, n.cfg.Timers.Beyond(3*time.Second))
	defer cancel()
	var facts *health.Facts
	asked := time.Now()
	data, err := n.askTopic(ctx, p.To, &wire.StatusRequest{Topic: healthTopic, Query: p.Padding()})
	if err == nil {
		err = json.Unmarshal(data, &facts)
	}
	if err != nil && !errors.Is(err, errNoTopic) {
		return
	}
	if facts != nil {
		n.wall.answered(p.To, asked, facts.Wall)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.core.Answered(n.cfg.hooks.clock(), p, facts)
}

// publish replaces the findings, and reports those that begin or end.
func (m *monitor) publish(in *health.Measured) {
	before, own := m.node.Findings(), m.facts()
	m.mu.Lock()
	cluster := m.core.Cluster(in, own)
	m.mu.Unlock()
	m.compareClocks(cluster)
	m.node.cfg.Timers.SetSync(cluster.SlowestSync())
	m.node.delays.Store(new(cluster.Delays()))
	m.node.space.longKeys.notePeers(cluster)
	found := health.Find(cluster)
	m.node.found.Store(&found)
	if len(found)+len(before) > 0 {
		tell := func(_ wire.Instant, w *worker.Worker) { w.Replicas().SetFindings(found) }
		for _, t := range m.node.threads.get() {
			if !t.isStuck() {
				t.inbox.put(input{run: tell})
			}
		}
	}
	m.node.logFindings(found.Without(before), before.Without(found))
}

// findings counts the findings of some kinds for each node. Those of the whole cluster count for
// the node self, which also has a 0 for each kind without findings.
func (s sink) findings(self kv.NodeID, kinds []kv.FindingKind, found []kv.Finding) {
	for _, kind := range kinds {
		nodes := map[kv.NodeID]int{self: 0}
		for _, f := range found {
			if f.Kind == kind {
				nodes[cmp.Or(f.Node, self)]++
			}
		}
		for node, count := range nodes {
			s.put(findingCount, float64(count), string(kind), node.String())
		}
	}
}
