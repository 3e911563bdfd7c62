package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
	"github.com/miruvor/miruvor/internal/wire"
)

// joinLifetime is the timeout for joining a cluster, joinPause the pause between two
// attempts.
const (
	joinLifetime = time.Minute
	joinPause    = 500 * time.Millisecond
	// refusalsMax is how long a refused node keeps asking.
	refusalsMax = 10 * time.Second
	// foundingPause is how long a node that may found the cluster asks first.
	foundingPause = 2 * time.Second
)

// openAndJoin opens the directory. If that is new, the node joins a cluster or founds one;
// joined is nil unless it has joined. The directory comes first: a node that fails on it
// must not have become a member.
func openAndJoin(
	ctx context.Context, c Config,
) (dir *directory, joined *transport.Joined, err error) {
	dir, isNew, err := openDirectory(c)
	if err != nil || !isNew {
		return dir, nil, err
	}
	if joined, err = joinCluster(ctx, c); err == nil {
		err = dir.initialize(joined)
	}
	if err != nil {
		return nil, nil, errors.Join(err, dir.Close())
	}
	return dir, joined, nil
}

// joinCluster asks a member of the cluster for a node ID and the map. It returns nil if
// the node is to found a cluster.
func joinCluster(ctx context.Context, c Config) (*transport.Joined, error) {
	switch {
	case len(c.Cluster.Join) == 0:
		return nil, nil
	case c.Cluster.MayFound:
		return findCluster(ctx, c)
	case c.Cluster.Unnamed:
		c.Logger.Warn("the node joins under the name default, because --name is not set; " +
			"only one node can have that name")
	}
	return askToJoin(ctx, c)
}

// findCluster returns the answer of a member, or nil if the node is to start by its settings
// alone: the cluster does not seem to exist, or a member says that it may still wait for this
// founder. The greetings then decide the node's role (package member). If founders joined
// instead, a shard could be left without a majority from the beginning.
func findCluster(ctx context.Context, c Config) (*transport.Joined, error) {
	alone := len(c.Cluster.Members) <= 1
	for begin := time.Now(); ; {
		// Without a timeout: a silent member must not keep the node from asking the
		// others.
		joined, err := askMembers(ctx, c)
		// Only a directory with the backup can found a restored cluster.
		if err == nil && joined.Founding && joined.Cluster == c.Cluster.id() &&
			!c.Cluster.isRestored() {
			return nil, nil
		}
		if err == nil {
			c.Logger.Info("the cluster exists already, and the node joins it",
				"cluster", joined.Cluster.String(), "id", uint64(joined.Node))
			return joined, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		late := time.Since(begin) > foundingPause
		if (late && alone || errors.Is(err, transport.ErrJoinRefused)) && mustJoin(ctx, c, alone) {
			return askToJoin(ctx, c)
		}
		if late {
			return nil, context.Cause(ctx)
		}
		select {
		case <-time.After(joinPause):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// mustJoin reports whether a founder that nobody lets in may not start by its settings: it is
// leaving the cluster, or it founds alone and would be a second cluster.
func mustJoin(ctx context.Context, c Config, alone bool) bool {
	m := askForMap(ctx, c)
	return m != nil && len(m.Nodes) > 0 && (alone || isLeaving(m, c.Name))
}

func isLeaving(m *placement.Map, name string) bool {
	return m != nil && slices.ContainsFunc(m.Nodes, func(n placement.Node) bool {
		return n.Name == name && n.State == placement.NodeLeaving
	})
}

// askForMap returns the newest map of the members in c.Cluster.Join, nil if none tells one.
func askForMap(ctx context.Context, c Config) (newest *placement.Map) {
	for _, address := range c.Cluster.Join {
		hello, err := askForCluster(ctx, c, address)
		if err != nil {
			continue
		}
		m, _, err := mapAt(ctx, &c, hello.Cluster, address)
		if err == nil && (newest == nil || m.Version() > newest.Version()) {
			newest = &m
		}
	}
	return newest
}

// errForgotRemoval is for a node without a disk that was restarted while it left.
var errForgotRemoval = kv.Because(ErrRemoved, "the node is being removed from its cluster")

// askToJoin asks until a member lets the node join. Members may refuse while they have
// no leader.
func askToJoin(starting context.Context, c Config) (*transport.Joined, error) {
	ctx, cancel := context.WithTimeout(starting, joinLifetime)
	defer cancel()
	refusedSince := time.Time{}
	for told := ""; ; {
		joined, err := askMembers(ctx, c)
		if err == nil {
			c.Logger.Info("joins a cluster", "cluster", joined.Cluster.String(),
				"id", uint64(joined.Node))
			return joined, nil
		}
		if starting.Err() != nil {
			return nil, context.Cause(starting)
		}
		if !errors.Is(err, transport.ErrJoinRefused) {
			refusedSince = time.Time{}
		} else if c.Durability == DurabilityMemory && isLeaving(askForMap(ctx, c), c.Name) {
			return nil, errForgotRemoval
		} else if refusedSince.IsZero() {
			refusedSince = time.Now()
		} else if time.Since(refusedSince) > refusalsMax {
			return nil, kv.Invalid("join: %v", err)
		}
		if text := err.Error(); text != told {
			c.Logger.Warn("can't join yet, and tries again", "cause", text)
			told = text
		}
		select {
		case <-time.After(joinPause):
		case <-ctx.Done():
			return nil, cmp.Or(context.Cause(starting), kv.Invalid("join: %v", err))
		}
	}
}

// askMembers asks one member after the other.
func askMembers(ctx context.Context, c Config) (*transport.Joined, error) {
	var problems []error
	for _, address := range c.Cluster.Join {
		joined, err := transport.AskToJoin(ctx, transport.Options{
			Self: wire.Node{Name: c.Name, Peer: c.AdvertisePeer, Client: c.AdvertiseClient},
			TLS:  c.Cluster.TLS, Logger: c.Logger,
		}, address, c.Cluster.Unnamed)
		if err == nil {
			return joined, nil
		}
		problems = append(problems, fmt.Errorf("%s: %w", address, err))
	}
	return nil, errors.Join(problems...)
}

// loadMap loads the newest map from the directory, or uses the one that the node got
// when it joined.
func (r *resources) loadMap(ctx context.Context, joined *transport.Joined) error {
	if joined != nil {
		m, err := placement.DecodeMap(joined.Map)
		if err != nil {
			return fmt.Errorf("join: %w", err)
		}
		r.shards.Offer(&m)
		return keepMap(r.engine, &m)
	}
	m, err := keptMap(r.engine)
	if err != nil {
		return err
	}
	if m != nil {
		r.shards.Offer(m)
	}
	if stored, err := placement.LoadMap(r.engine); err == nil {
		r.shards.Offer(&stored)
	}
	if r.dir.desc.Node == 0 || len(r.shards.Map().Nodes) > 0 {
		return nil
	}
	// The process was killed before it had stored the map.
	if len(r.cfg.Cluster.Join) == 0 {
		return kv.Invalid("data: %s is that of a node that had not finished to join; start it "+
			"with --join again", r.dir.path)
	}
	joined, err = askToJoin(ctx, r.cfg)
	switch {
	case err != nil:
		return err
	case joined.Cluster != r.dir.desc.Cluster:
		return kv.Invalid("data: %s is that of a node that had not finished to join another "+
			"cluster; remove the directory", r.dir.path)
	case joined.Node != r.dir.desc.Node: // it was removed meanwhile, and has no data yet
		if err := r.dir.initialize(joined); err != nil {
			return err
		}
	}
	return r.loadMap(ctx, joined)
}

// keepMap stores a map that lists the nodes, durably: after a restart the node needs it
// to find the others.
func keepMap(e engine.Engine, m *placement.Map) error {
	b := e.NewBatch()
	err := b.Set(keyspace.NodeKey(keyspace.KindClusterMap), m.Encode())
	if err = errors.Join(err, b.Commit()); err != nil {
		return fmt.Errorf("map of the cluster: %w", err)
	}
	return e.Flush()
}

// keptMap returns the last stored map, nil if there is none.
func keptMap(e engine.Reader) (*placement.Map, error) {
	data, err := e.Get(keyspace.NodeKey(keyspace.KindClusterMap))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("map of the cluster: %w", err)
	}
	m, err := placement.DecodeMap(data)
	return &m, err
}

// join handles the request of a node to join the cluster. A node that has asked before,
// or had another directory, keeps its ID.
func (n *Node) join(ctx context.Context, hello *wire.Hello) (*transport.Joined, error) {
	node := hello.Node
	switch {
	case !validName(node.Name):
		return nil, kv.Invalid("%q is no name of a node", node.Name)
	case n.threads.get() == nil:
		return nil, kv.Because(kv.ErrNotReady, "%s is starting", n.cfg.Name)
	}
	id, isNew, err := n.addNode(ctx, newcomer{
		name: node.Name, peer: node.Peer, joins: true, unnamed: hello.Unnamed,
	})
	if err != nil {
		return nil, err
	}
	m := n.namedMap()
	return &transport.Joined{
		Cluster: n.dir.desc.Cluster, Node: id, Map: m.Encode(), Founding: n.awaitsFounder(id),
		New: isNew,
	}, nil
}

// awaitsFounder reports whether, for all that this node knows, a founder has never had a vote. A
// node that has itself joined or lost a directory may have forgotten it, unless it lost that
// while the founders still waited for each other.
func (n *Node) awaitsFounder(id kv.NodeID) bool {
	if len(n.shards.Map().Nodes) > 0 || n.membership.lost.Has(id, 0) {
		return false
	}
	met := n.membership.state()
	isFounder := met.identity.Role == wire.RoleFounder
	if !isFounder && !n.membership.restarted && !n.membership.metHolder.Load() {
		return true
	}
	return (isFounder || len(n.shardsOf(n.self.ID)) == 0) && met.recorded[id] == 0
}

// isRunning reports whether a node is this one, or connected to it.
func (n *Node) isRunning(id kv.NodeID) bool {
	return id == n.self.ID || n.transport.Connected(id)
}
