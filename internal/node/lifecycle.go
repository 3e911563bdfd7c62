package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node/repair"
)

// This file carries out the steps of package lifecycle. It decides nothing.

// ErrRemoved is the cause of a node's end if it is no member of its cluster any more.
var ErrRemoved = lifecycle.ErrRemoved

// open runs the machine until the node has its IDs, and opens the storage. A new directory is not
// written before, so it can be used again after a failure.
func (m *membership) open(ctx context.Context, isNew bool) error {
	settings, err := m.settings()
	if err != nil {
		return err
	}
	if !isNew {
		if err = m.dir.CheckComplete(); err == nil {
			err = m.openStorage()
		}
	}
	m.machine = lifecycle.New(m.cfg.hooks.clock(), settings)
	if err == nil && !isNew {
		err = m.load()
	}
	if err != nil {
		return err
	}
	desc, err := m.awaitIDs(ctx)
	if err == nil {
		err = assignIDs(m.dir, m.cfg, desc, isNew)
	}
	if err == nil && isNew {
		err = m.openStorage()
	}
	if err == nil {
		err = m.machine.Open(m.cfg.hooks.clock(), m.engine)
	}
	if err != nil {
		return err
	}
	m.self, m.lost = m.machine.State().Self, m.machine.State().Lost
	m.publish()
	return nil
}

func (m *membership) settings() (lifecycle.Settings, error) {
	cl := m.cfg.Cluster
	first, err := cl.layout().Build()
	return lifecycle.Settings{
		Self: wire.Node{
			Name: m.cfg.Name, Peer: m.cfg.AdvertisePeer, Client: m.cfg.AdvertiseClient,
			MoreClients: m.cfg.MoreClients,
			Incarnation: kv.Incarnation(rand.Uint64() | 1), Process: rand.Uint64(),
		},
		Cluster: cl.id(), Founders: cl.nodes(), First: &first, Token: cl.tokenHash(),
		Join: cl.Join, MayFound: cl.listsFounders() && !cl.MustExist, OnlyJoins: cl.OnlyJoins(),
		NeedsBackup: cl.isRestored(), Reachable: cl.Reachable, ByQuorum: cl.AsEtcd,
		Volatile: m.cfg.Durability == DurabilityMemory, Dir: m.dir.Path, Logger: m.log,
	}, err
}

// load reads an existing directory. One that has lost its engine, but not its log, must not look
// new.
func (m *membership) load() error {
	d := &m.dir.Desc
	err := m.machine.Load(lifecycle.Description{
		Cluster: d.Cluster, Node: d.Node, Name: d.Name, Origin: d.Origin(),
	}, m.engine)
	m.restarted = m.machine.State().Role != wire.RoleUndecided
	if err == nil && !m.restarted && len(m.raftlog.Groups()) > 0 {
		return m.dir.IncompleteError("a log", "engine")
	}
	return err
}

// awaitIDs carries out steps until the node is to open.
func (m *membership) awaitIDs(ctx context.Context) (*lifecycle.Description, error) {
	for ctx.Err() == nil {
		step := m.machine.Next(m.cfg.hooks.clock(), lifecycle.Status{})
		m.ask(step.Ask)
		switch {
		case step.Stop != nil:
			return nil, m.markIfForked(step.Stop)
		case step.Open != nil:
			return step.Open, nil
		case step.Resume != nil:
			if err := m.resume(step.Resume); err != nil {
				return nil, err
			}
			continue
		case step.Join != nil:
			m.askToJoin(ctx, step.Join)
			continue
		}
		select {
		case call := <-m.calls:
			call()
		case <-time.After(lifecycle.StepInterval):
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

// resume ends a recovery of the system shard without a plan.
func (m *membership) resume(newest *placement.Map) error {
	warnings, err := repair.Resume(m.dir, m.engine, m.raftlog, newest)
	if err != nil {
		return err
	}
	for _, text := range warnings {
		m.log.Warn("the recovery has interrupted a change of tenants", "detail", text)
	}
	return m.load()
}

// step carries out the next step of a node that is open. An error ends the node.
func (m *membership) step() error {
	step := m.machine.Next(m.cfg.hooks.clock(), lifecycle.Status{
		WallTime: time.Now().UnixNano(), Map: m.shards.Map(), HasLeader: m.Standing().Leader != 0,
		Drained: m.drained.Load(), Refusals: m.refusals(),
	})
	m.send(step.Send)
	if step.Stop != nil {
		return step.Stop
	}
	m.ask(step.Ask)
	if step.Map != nil {
		m.shards.Offer(step.Map)
	}
	m.publish()
	if !m.connected && m.machine.State().Founding.Exists() {
		if m.cfg.Cluster.AsEtcd && !m.cfg.Cluster.Recorded {
			if err := recordFounders(m.dir, m.cfg); err != nil {
				return err
			}
		}
		m.connected = true
		m.transport.SetPeers(m.nodes())
		m.suggestAddresses()
		m.send(m.machine.Member().Greetings())
		close(m.entered)
	}
	for _, peer := range step.Moved {
		m.transport.Suggest(peer.ID, peer.Peer)
	}
	return nil
}

// end stops the node with the machine's error. A fork answers no more requests from now on, and
// has a moment to tell its peers.
func (m *membership) end(err error) {
	if errors.Is(err, lifecycle.ErrForked) {
		m.threads.end()
		err = m.dir.MarkForked(err)
		<-time.After(farewellPause)
	}
	m.fail(err)
}

// markIfForked keeps the directory from starting again if err ends the node as a fork.
func (m *membership) markIfForked(err error) error {
	if errors.Is(err, lifecycle.ErrForked) {
		return m.dir.MarkForked(err)
	}
	return err
}

// ask asks addresses for their reports, in the background.
func (m *membership) ask(addresses []string) {
	opts := m.cfg.askOptions()
	opts.Cluster = m.machine.State().Cluster
	for _, address := range addresses {
		m.running.Go(func() {
			var report *lifecycle.Report
			hello, body, err := transport.AskForReport(m.stopping, opts, address)
			if err == nil {
				err = m.cfg.checkRelease(&hello)
			}
			if err == nil {
				report, err = lifecycle.DecodeReport(&hello, body)
			} else if transport.HasEtcdData(err) {
				err = kv.Because(lifecycle.ErrEtcdData, "%v", err)
			}
			m.call(func() { m.machine.Answered(m.cfg.hooks.clock(), address, report, err) })
		})
	}
}

// askOptions are the options for a question to a node that need not be a peer.
func (c *Config) askOptions() transport.Options {
	return transport.Options{
		Dial: c.hooks.dial, Source: c.Source,
		Self: wire.Node{Name: c.Name, Peer: c.AdvertisePeer, Client: c.AdvertiseClient},
		TLS:  c.Cluster.TLS, Plain: c.Cluster.Plain, Logger: c.Logger, Formats: peerFormats,
		Timing: transport.TimingFor(c.Timers),
	}
}

// refusals lists the peers that refuse this node.
func (m *membership) refusals() (list []lifecycle.Refusal) {
	for _, p := range m.transport.Peers() {
		if !p.RefusedAt.IsZero() {
			list = append(list, lifecycle.Refusal{
				By: p.Node, Reason: p.Problem, For: time.Since(p.RefusedAt),
				AsCopy: p.RefusedAsCopy, WasAccepted: p.Counters.Connects > 0,
			})
		}
	}
	return list
}

// report returns this node's answer to transport.AskForReport.
func (n *Node) report() ([]byte, error) {
	state := n.membership.state()
	state.Map = n.shards.Map()
	return state.EncodeReport(n.namedMap().Nodes)
}
