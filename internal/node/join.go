package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// askToJoin asks one member after the other, and passes the result to the machine.
func (m *membership) askToJoin(ctx context.Context, req *lifecycle.JoinRequest) {
	opts := m.cfg.askOptions()
	opts.Self.ID = req.As
	var problems []error
	for _, address := range req.Addresses {
		answer, err := transport.AskToJoin(ctx, opts, address, m.cfg.Cluster.Unnamed)
		if err == nil {
			err = m.takeJoined(answer)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		problems = append(problems, fmt.Errorf("%s: %w", address, err))
	}
	err := errors.Join(problems...)
	m.machine.JoinFailed(m.cfg.hooks.clock(), err, errors.Is(err, transport.ErrJoinRefused))
}

func (m *membership) takeJoined(answer *transport.Joined) error {
	shards, err := placement.DecodeMap(answer.Map)
	if err != nil {
		return err
	}
	founding, err := member.DecodeFounding(string(answer.Founding))
	if err != nil {
		return err
	}
	if m.cfg.Cluster.Unnamed {
		m.log.Warn("the node joins under the name default, because --name is not set; " +
			"only one node can have that name")
	}
	m.joined = answer
	m.machine.Joined(lifecycle.Joined{
		Cluster: answer.Cluster, Node: answer.Node, Map: &shards, Founding: founding,
	})
	return nil
}

// join handles the request of a node to join the cluster. A node that has asked before,
// or had another directory, keeps its ID.
func (n *Node) join(ctx context.Context, hello *wire.Hello) (*transport.Joined, error) {
	node := hello.Node
	switch {
	case !isName(node.Name):
		return nil, kv.Invalid("%q is no name of a node", node.Name)
	case n.threads.get() == nil:
		return nil, kv.Because(kv.ErrNotReady, "%s is starting", n.cfg.Name)
	}
	if err := cmp.Or(n.cfg.checkRelease(hello), n.checkFormat(hello)); err != nil {
		return nil, err
	}
	id, isNew, err := n.addNode(ctx, lifecycle.Newcomer{
		Name: node.Name, Peer: node.Peer, Joins: true, Unnamed: hello.Unnamed, As: node.ID,
	})
	if err != nil {
		return nil, err
	}
	m, own := n.namedMap(), n.membership.state()
	return &transport.Joined{
		Cluster: own.Cluster, Node: id, Map: m.Encode(), New: isNew,
		Founding: []byte(own.Founding.Encode()),
	}, nil
}

// isRunning reports whether a node is this one, or connected to it.
func (n *Node) isRunning(id kv.NodeID) bool {
	return id == n.self.ID || n.transport.Connected(id)
}
