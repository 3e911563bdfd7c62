package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// rebalancer runs a placement.Planner while this node leads the system shard, and carries out its
// steps. On other nodes it only fetches the leader's list of lost nodes, for the status.
type rebalancer struct {
	*resources
	cluster  clusterControl
	statuses *statuses
	// planner is the planner of the current term, nil if another node leads.
	planner *placement.Planner
	term    uint64
	// at is when the next step is due. problem is the last error that was logged.
	at      time.Time
	problem string
	// members are the map's nodes at the last step, and system those of the system shard. If they
	// change, a step is due at once. Only the latter show a drain that was undone in between.
	members []placement.Node
	system  []kv.NodeID
	// lasting follows the findings of the verdicts, for the events.
	lasting verdict.Lasting

	mu sync.Mutex
	// losses are the nodes that no other node reaches, with the time until their
	// replicas are replaced, 0 if they are being replaced.
	losses map[kv.NodeID]time.Duration
	// stuck is the planner's saturated shard that stays so.
	stuck health.Saturation
}

// clusterControl has the methods of the node that mapKeeper and rebalancer call: they
// report the state of the cluster, and change the map.
type clusterControl interface {
	Standing() kv.Standing
	Statuses(ctx context.Context) ([]kv.StatusAnswer, error)
	RefreshMap(ctx context.Context) error
	namedMap() placement.Map
	changeMap(context.Context, func(*placement.Map) (placement.Map, error)) error
}

// follow shows a new map to the planner. Only mapKeeper calls it.
func (p *rebalancer) follow() {
	if p.planner != nil {
		m := p.cluster.namedMap()
		p.planner.Follow(p.cfg.hooks.clock(), &m)
	}
}

// step does the next step, if one is due. Only mapKeeper calls it.
func (p *rebalancer) step(ctx context.Context) {
	standing := p.cluster.Standing()
	if standing.Leader != standing.Node || standing.Leader == 0 {
		p.planner = nil
		p.setSaturated(health.Saturation{})
		p.askLosses(ctx, standing.Leader)
		return
	}
	if p.planner == nil || p.term != standing.Term {
		p.term, p.at, p.lasting = standing.Term, time.Time{}, verdict.Lasting{}
		p.planner = &placement.Planner{
			ReplaceAfter: p.cfg.ReplaceAfter,
			SplitBytes:   p.cfg.AutoSplitBytes, SplitLoad: p.cfg.AutoSplitLoad,
		}
	}
	m := p.shards.Map()
	if time.Now().Before(p.at) && slices.Equal(p.members, m.Nodes) &&
		slices.Equal(p.system, m.System.Nodes) {
		return
	}
	p.members, p.system = m.Nodes, m.System.Nodes
	step, moving := p.plan(ctx)
	p.at = time.Now().Add(p.planner.Pause(m, &step, moving))
}

// plan asks all nodes for their status, and carries out the planner's next step. moving is true
// while earlier moves are unfinished.
func (p *rebalancer) plan(ctx context.Context) (step placement.Step, moving bool) {
	answers, err := p.cluster.Statuses(ctx)
	if err != nil {
		return step, false
	}
	now, reports := p.cfg.hooks.clock(), placement.NewReports(answers)
	m := p.cluster.namedMap()
	// The nodes of the configuration have equal shares from the start, or nearly.
	p.planner.Spread = len(p.shards.Map().Nodes) > 0 || reports.AskForSpread()
	if delays := p.delays.Load(); delays != nil {
		p.planner.Delays = *delays
	}
	p.logFindings(p.lasting.Update(now, verdict.Judge(&m, reports)))
	p.planner.Look(now, &m, reports)
	p.setSaturated(p.planner.Stuck(&m, reports))
	losses := p.planner.Losses(now, &m, reports)
	err = p.cluster.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		var due bool
		if step, due = p.planner.Step(now, m, reports); !due {
			return *m, errSkipChange
		}
		return step.Map, nil
	})
	p.setLosses(losses)
	p.logStep(&step, err)
	return step, p.cfg.Cluster.Everywhere && m.IsNarrow() || reports.AreMoving(&m)
}

// logStep logs a change of the map, or the error that prevents it.
func (p *rebalancer) logStep(step *placement.Step, err error) {
	if err != nil {
		if text := err.Error(); text != p.problem && !errors.Is(err, kv.ErrStopped) {
			what := "copies should move to other nodes, and can't yet"
			switch {
			case step.Grown != nil:
				what = "a shard is large or busy and should be split, and can't be yet"
			case step.Shrunk != nil:
				what = "two small shards should be merged, and can't be yet"
			}
			p.log.Warn(what, "cause", text)
			p.problem = text
		}
		return
	}
	p.problem = ""
	if len(step.Adopts) > 0 {
		p.log.Warn("takes over tenants that a recovery has missed", "shards", step.Adopts)
	}
	if step.Widens {
		p.log.Info("places every shard on the voting members that run")
	}
	if step.Replicas > 0 && step.Replicas != placement.Everywhere {
		p.log.Info("takes the number of copies from the settings", "replicas", step.Replicas)
	}
	p.logSplit(step.Grown)
	if shrunk := step.Shrunk; shrunk != nil && shrunk.Cut {
		p.log.Info("merges two shards, because many transactions span shards",
			"shard", shrunk.Shard, "into", shrunk.Into, "bytes", shrunk.Bytes, event.Merge)
	} else if shrunk != nil {
		p.log.Info("merges two shards, because they are small and quiet", "shard", shrunk.Shard,
			"into", shrunk.Into, "bytes", shrunk.Bytes, event.Merge)
	}
	p.logMoves(step.Moves)
}

func (p *rebalancer) logSplit(grown *placement.Growth) {
	switch {
	case grown == nil:
	case grown.Latency > 0:
		p.log.Info("splits a shard, because it is saturated", "shard", grown.Shard,
			"latency", grown.Latency.Round(time.Millisecond), "at", string(grown.At), event.Split)
	case grown.Load > 0:
		p.log.Info("splits a shard, because it is busy", "shard", grown.Shard,
			"load", grown.Load, "limit", p.planner.SplitLoad, "at", string(grown.At), event.Split)
	default:
		p.log.Info("splits a shard, because it has grown", "shard", grown.Shard,
			"bytes", grown.Bytes, "limit", p.planner.SplitBytes, "at", string(grown.At),
			event.Split)
	}
}

func (p *rebalancer) logMoves(moves []placement.Move) {
	for _, mv := range moves {
		switch {
		case mv.Lost:
			p.log.Warn("replaces a copy of a node that nobody reaches", "shard", mv.Shard,
				"lost", p.nameOf(mv.From), "on", p.nameOf(mv.To), event.Move)
		case mv.Full:
			p.log.Warn("moves a copy of a shard off a node that is nearly full", "shard", mv.Shard,
				"from", p.nameOf(mv.From), "to", p.nameOf(mv.To), event.Move)
		case mv.ClientNode != 0:
			p.log.Info("has another node lead a shard, because its clients ask there",
				"shard", mv.Shard, "on", p.nameOf(mv.ClientNode), event.Move)
		case mv.Saturated:
			p.log.Info("has another node lead a shard, because it is saturated",
				"shard", mv.Shard, event.Move)
		case mv.Avoided:
			p.log.Info("has another node lead a shard, because its leader avoids leading",
				"shard", mv.Shard, event.Move)
		case mv.To == 0:
			p.log.Info("has another node lead a shard, to spread the load", "shard", mv.Shard,
				event.Move)
		case mv.From == 0:
			p.log.Info("adds a copy of a shard", "shard", mv.Shard, "on", p.nameOf(mv.To),
				event.Move)
		default:
			p.log.Info("moves a copy of a shard, to spread the load", "shard", mv.Shard,
				"from", p.nameOf(mv.From), "to", p.nameOf(mv.To), event.Move)
		}
	}
}

func (p *rebalancer) setSaturated(s health.Saturation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stuck = s
}

// saturated returns health.Facts.Saturated.
func (p *rebalancer) saturated() health.Saturation {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stuck
}

func (p *rebalancer) nameOf(id kv.NodeID) string {
	m := p.cluster.namedMap()
	return m.NameOf(id)
}

// askLosses asks the leader of the system shard which nodes are lost, if this node can't reach
// all its peers.
func (p *rebalancer) askLosses(ctx context.Context, leader kv.NodeID) {
	missing := false
	for _, peer := range p.transport.Peers() {
		missing = missing || !peer.Connected
	}
	losses := map[kv.NodeID]time.Duration{}
	if missing && p.transport.Connected(leader) {
		st, err := p.statuses.ask(ctx, p.transport, leader)
		if err != nil {
			return
		}
		for _, node := range st.Nodes {
			if node.Lost || node.LostIn > 0 {
				losses[node.ID] = time.Duration(node.LostIn) * time.Second
			}
		}
	}
	p.setLosses(losses)
}

// setLosses stores the lost nodes, and logs which ones are back.
func (p *rebalancer) setLosses(losses map[kv.NodeID]time.Duration) {
	p.mu.Lock()
	before := p.losses
	p.losses = losses
	p.mu.Unlock()
	for id, left := range before {
		if _, still := losses[id]; !still && left == 0 && p.planner != nil {
			p.log.Info("a node is back that was being replaced: it keeps the copies that no other "+
				"node has got", "name", p.nameOf(id))
		}
	}
}

// addLoss adds to a node's status whether it is lost, or when its replicas will be replaced. A
// node without a name has never started, so it has none.
func (p *rebalancer) addLoss(st *kv.NodeStatus) {
	p.mu.Lock()
	left, ok := p.losses[st.ID]
	p.mu.Unlock()
	if ok && !st.Connected && st.Name != "" && (left == 0 || p.shards.Map().HasReplica(st.ID)) {
		st.Lost, st.LostIn = left == 0, int64((left+time.Second-1)/time.Second)
	}
}
