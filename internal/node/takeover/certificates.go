package takeover

import (
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// demandCertificates makes a node that verifies its peers do so at http URLs too, where etcd lets
// anybody in. The first start decides: a cluster that has run without the rule may have
// certificates that don't work.
func (s *start) demandCertificates(ctx context.Context) error {
	c, hasDir := &s.cfg.Cluster, s.cfg.Durability != node.DurabilityMemory
	if c.TLS == nil || c.TLS.Verification != certs.VerifyBoth || c.Plain == "" || s.AllowPlaintext {
		return nil
	}
	strict := *c.TLS
	strict.PlainAllowed = false
	if !s.dir.has(datadir.PeerTLSFile) &&
		(hasDir && s.dir.has(datadir.DescriptionFile) || s.clusterNeedsPlaintext(ctx, &strict)) {
		s.cfg.Logger.Warn("peers need no certificate at http URLs, because the cluster has run "+
			"that way. To demand one, change all peer URLs to https", "addresses", c.Plain)
		return nil
	}
	c.TLS, c.Plain = &strict, ""
	s.cfg.Logger.Info("peers need TLS and a certificate at http URLs too, unlike in etcd. " +
		"MIRUVOR_ALLOW_PLAINTEXT=true lets them in without")
	if !hasDir {
		return nil
	}
	return s.dir.mark(datadir.PeerTLSFile, "")
}

// clusterNeedsPlaintext reports whether the node is a member of a running cluster in which nobody
// demands certificates, and TLS fails with some member.
func (s *start) clusterNeedsPlaintext(ctx context.Context, strict *certs.Peers) (needs bool) {
	self := s.cfg.AdvertisePeer
	answers := func(address string, tls *certs.Peers) bool {
		opts := s.transportOptions()
		opts.TLS, opts.Plain = tls, ""
		r := askForReport(ctx, opts, address)
		return r.Founding.Exists() &&
			slices.ContainsFunc(r.Nodes, func(n placement.Node) bool { return n.Peer == self })
	}
	for _, m := range s.cfg.Cluster.Hints {
		if m.Name == s.cfg.Name {
			continue
		}
		switch secure := answers(m.Peer, strict); {
		case answers(m.Peer, nil):
			needs = needs || !secure || strict.Lacks(netaddr.Split(self)[0].Addr)
		case secure:
			return false
		}
	}
	return needs
}
