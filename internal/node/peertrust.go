package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// authorizePeer decides whether a certificate allows what a hello asks for. One authority may
// sign for nodes and for clients, so its signature does not prove a node. Root decides who is
// one, by the list of members. Without users every client has root's rights anyway.
func (n *Node) authorizePeer(ctx context.Context, hello *wire.Hello, cert certs.PeerCert) error {
	joins, peer := hello.Purpose == wire.ForJoin, hello.Node
	switch {
	case joins && !isValidFor(cert, peer.Peer):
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

// isMemberCert reports whether a certificate is that of the member that a hello claims to be. A
// hello without an ID may be any member's.
func (n *Node) isMemberCert(hello *wire.Hello, cert certs.PeerCert) bool {
	claim := hello.Node
	if hello.Purpose == wire.ForJoin {
		m := n.namedMap()
		known, _ := m.Find(claim.Name, claim.Peer) // nil if the address is another member's
		return known != nil &&
			n.isCertOf(wire.Node{ID: known.ID, Name: known.Name, Peer: known.Peer}, 0, cert)
	}
	onlyAsks := hello.Purpose == wire.ForCluster || hello.Purpose == wire.ForTakeover
	if !onlyAsks && n.shards.Map().IsGone(claim.ID) {
		return true // the handler refuses it, and tells it that it was removed
	}
	return slices.ContainsFunc(n.nodes(), func(known wire.Node) bool {
		return (claim.ID == 0 || claim.ID == known.ID) && n.isCertOf(known, claim.Incarnation, cert)
	})
}

// isCertOf reports whether a member may have a certificate while it runs with a directory. Clients
// are often named after machines, so a name counts alone only with the member's known directory.
func (n *Node) isCertOf(known wire.Node, directory kv.Incarnation, cert certs.PeerCert) bool {
	// The settings count too: the map is out of date if all nodes have moved.
	inSettings := func(m Member) bool { return m.Name == known.Name && isValidFor(cert, m.Peer) }
	hasHost := isValidFor(cert, known.Peer) ||
		slices.ContainsFunc(n.cfg.Cluster.Members, inSettings) ||
		slices.ContainsFunc(n.cfg.Cluster.Hints, inSettings) ||
		slices.ContainsFunc(n.cfg.Cluster.Join, cert.ValidFor)
	switch n.membership.state().Met[known.ID] {
	case 0:
		return hasHost
	case directory:
		return hasHost || cert.HasName(known.Name)
	}
	return hasHost && (!cert.LacksUsages() || cert.HasName(known.Name))
}

// isValidFor reports whether a certificate is valid for a host of a peer address.
func isValidFor(cert certs.PeerCert, peer string) bool {
	return slices.ContainsFunc(netaddr.Split(peer), func(u netaddr.URL) bool {
		return cert.ValidFor(u.Addr)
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
		ctx, cancel := context.WithTimeout(ctx, n.cfg.Timers.Beyond(usersTimeout))
		defer cancel()
		if record, err := n.Record(ctx, kv.RecordAuth, 0); err == nil {
			return auth.IsEnabled(record)
		}
	}
	if record, ok := n.LocalRecord(kv.RecordAuth); ok {
		return auth.IsEnabled(record)
	}
	// An empty founder has no users, and must hear whoever knows an older cluster.
	return started || len(n.shards.Map().Nodes) > 0 || n.dir.Desc.Restored != nil
}
