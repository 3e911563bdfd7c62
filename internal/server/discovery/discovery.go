// Package discovery finds the members of a new cluster as etcd does: in SRV records of the DNS, or
// in another cluster that serves as a discovery service. Only a node's first start needs it.
//
// The records and keys are those of etcd's "Clustering Guide" and "Discovery service protocol".
package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// Settings say where to look: in Domain, or else at Service.
type Settings struct {
	// Domain has the SRV records. Suffix, if any, tells apart several clusters in it.
	Domain, Suffix string
	// Resolver is nil for the system's.
	Resolver *net.Resolver
	// Token names the cluster at Service.
	Token   string
	Service clientv3.ConfigSpec
}

// Self is the node that looks for the others.
type Self struct {
	Name string
	URLs []netaddr.URL
}

// Members returns all members, self included, as name=URL,name=URL. It waits until the service has
// all of them, or ctx ends.
func (s *Settings) Members(ctx context.Context, self Self, log *slog.Logger) (string, error) {
	find := s.register
	if s.Domain != "" {
		find = s.lookUp
	}
	members, err := find(ctx, self, log)
	if err != nil {
		return "", fmt.Errorf("discovery: %w", err)
	}
	log.Info("discovery has found the members", "members", members)
	return members, nil
}
