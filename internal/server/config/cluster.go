package config

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/notation"
)

// isFoundingOver reports whether the day FoundUntil has passed.
func (r *resolver) isFoundingOver() bool {
	if r.FoundUntil == "" {
		return false
	}
	day, err := time.ParseInLocation(time.DateOnly, r.FoundUntil, time.Local)
	r.refuseIf(err != nil, "--found-until is %q, it must be a date, such as %s", r.FoundUntil,
		time.Now().Format(time.DateOnly))
	isOver := err == nil && time.Now().After(day.AddDate(0, 0, 1))
	if _, err := os.Stat(filepath.Join(r.Dir, datadir.DescriptionFile)); isOver && err != nil {
		r.warnings = append(r.warnings, "--found-until has passed, so this node founds no "+
			"cluster: it joins one that exists. For a new cluster, give today's date")
	}
	return isOver
}

// cluster returns the cluster to found or to join. All nodes may have the same InitialCluster
// and Join: a node that is listed may found the cluster, and any other joins it.
func (r *resolver) cluster(isListed bool) node.Cluster {
	c := node.Cluster{
		Members: r.InitialCluster, Token: r.InitialClusterToken,
		Shards: r.InitialShards, SplitAt: r.SplitAt,
		Replicas: r.Replicas, Everywhere: r.ReplicateEverywhere,
		MayFound:  isListed && len(r.Join) > 0,
		MustExist: r.isFoundingOver() || r.InitialClusterState == "existing",
		Reachable: slices.ContainsFunc(netaddr.Split(cmp.Or(r.AdvertisePeer, r.Peer)), isRemote),
		AsEtcd:    r.AsEtcd,
		Unnamed:   r.Unnamed && r.peerOf(r.Name) == "",
	}
	for _, text := range r.Join {
		address, err := readAddress(text, notation.PeerPort, true)
		r.refuseIf(err != nil, "--join is %q: %w", text, err)
		if !isListed || address != r.AdvertisePeer {
			c.Join = append(c.Join, address)
		}
	}
	if len(c.Members) == 0 || len(r.Join) > 0 && !isListed {
		c.Members = []node.Member{{Name: r.Name, Peer: r.AdvertisePeer}}
	}
	if c.Shards == 1 {
		c.Shards += len(c.SplitAt)
	}
	return c
}

// listedPeer returns the node's address in InitialCluster, or "". The list may have a name from
// before the node was renamed.
func (c *Config) listedPeer() string {
	peer := c.peerOf(c.Name)
	for _, name := range datadir.FormerNames(c.Dir) {
		peer = cmp.Or(peer, c.peerOf(name))
	}
	return peer
}

// peerOf returns the address of a name in InitialCluster, or "".
func (c *Config) peerOf(name string) string {
	for _, member := range c.InitialCluster {
		if member.Name == name {
			return member.Peer
		}
	}
	return ""
}
