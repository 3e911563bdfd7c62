package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/certs"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// authorizePeer decides whether a certificate allows what a hello asks for. One authority may
// sign for nodes and for clients, so its signature does not prove a node. Root decides who is
// one, by the list of members. Without users every client has root's rights anyway.
func (n *Node) authorizePeer(ctx context.Context, hello *wire.Hello, cert certs.PeerCert) error {
	joins, peer := hello.Purpose == wire.ForJoin, hello.Node
	switch {
	case joins && !cert.ValidFor(peer.Peer):
		return fmt.Errorf("the certificate of %s is not valid for its peer address %s",
			cert, peer.Peer)
	case n.isMemberCert(hello, cert), cert.ProvesNode():
		return nil
	case joins && cert.LacksUsages():
		return notAMember(hello, cert, "it lacks the extended key usages of the members")
	case n.mayHaveUsers(ctx):
		return notAMember(hello, cert, "only root changes the members")
	}
	return nil
}

// isMemberCert reports whether a certificate has the name or the host of the member that a hello
// claims to be. A hello without an ID may be any member's.
func (n *Node) isMemberCert(hello *wire.Hello, cert certs.PeerCert) bool {
	claim := hello.Node
	if hello.Purpose == wire.ForJoin {
		m := n.namedMap()
		known, _ := m.Find(claim.Name, claim.Peer) // nil if the address is another member's
		return known != nil && (known.Peer == claim.Peer || cert.HasName(known.Name))
	}
	if hello.Purpose != wire.ForCluster && n.shards.Map().IsGone(claim.ID) {
		return true // the handler refuses it, and tells it that it was removed
	}
	// The settings count too: the map is out of date if all nodes have moved.
	return slices.ContainsFunc(n.cfg.Cluster.Join, cert.ValidFor) ||
		slices.ContainsFunc(n.nodes(), func(known wire.Node) bool {
			inSettings := func(m Member) bool {
				return m.Name == known.Name && cert.ValidFor(m.Peer)
			}
			return (claim.ID == 0 || claim.ID == known.ID) && (cert.HasName(known.Name) ||
				cert.ValidFor(known.Peer) || slices.ContainsFunc(n.cfg.Cluster.Members, inSettings))
		})
}

func notAMember(hello *wire.Hello, cert certs.PeerCert, reason string) error {
	return fmt.Errorf("the certificate of %s may be a client's, and %s: first run \"miruvor node "+
		"add %s %s\", or \"node move\" if it is a member with a new address",
		cert, reason, hello.Node.Name, hello.Node.Peer)
}

// usersTimeout is how long a handshake waits for the system shard.
const usersTimeout = 500 * time.Millisecond

// mayHaveUsers reports whether authentication is enabled, or the node can't find out.
func (n *Node) mayHaveUsers(ctx context.Context) bool {
	started := n.threads.get() != nil
	if started {
		ctx, cancel := context.WithTimeout(ctx, usersTimeout)
		defer cancel()
		if record, err := n.Record(ctx, kv.RecordAuth, 0); err == nil {
			return auth.IsEnabled(record)
		}
	}
	if record, ok := n.LocalRecord(kv.RecordAuth); ok {
		return auth.IsEnabled(record)
	}
	// A founder that has not begun has no users, and must hear whoever knows an older cluster.
	return started || len(n.shards.Map().Nodes) > 0
}
